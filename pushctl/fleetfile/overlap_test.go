package fleetfile

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

// twoLabels is newState with the second label zone=z1.
func twoLabels() *State {
	s := newState()
	s.Nodes[0].Labels["zone"] = "z1"
	return s
}

func TestTwoLabelsOnANode(t *testing.T) {
	f := func(s *State, prune bool, text, want string) {
		t.Helper()
		if _, err := planOf(s, prune, text); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot %v, want %q", text, err, want)
		}
	}
	const conflict = "['app=shop']\na.b = 2\n['zone=z1']\na.b = 3\n"
	const refusal = `the node gw has the labels app=shop and zone=z1, which give a.b different values: keep one value, or set it in ["node=gw"]`
	f(twoLabels(), false, conflict, "f0:4: "+refusal)
	f(twoLabels().set("app=shop", "a.b", "2").set("zone=z1", "a.b", "3"), true, conflict, refusal)
	f(newState(), false, conflict, "")
	f(twoLabels(), false, conflict+"['node=gw']\na.b = 3", "")
	f(twoLabels(), false, "['app=shop']\na.b = 2000\n['zone=z1']\na.b = '2,000'", "")
	f(twoLabels().set("zone=z1", "a.b", "3"), false, "['app=shop']\na.b = 2", refusal)
	f(twoLabels().set("zone=z1", "a.b", "3"), true, "['app=shop']\na.b = 2", "")
	f(twoLabels().set("zone=z1", "a.b", "2"), false, "['app=shop']\na.b = 2", "")
	f(twoLabels(), false, "['app=shop']\nconfig.deny = ['::1']\n['zone=z1']\nconfig.deny = ['::2']", "config.deny different values")

	const settings = "['app=shop']\nevents.fleet = true\n['zone=z1']\nauth.jwt.issuer = 'a'\n"
	f(twoLabels(), false, settings, "f0:4: the node gw has the labels app=shop and zone=z1, but can take start settings from only one")
	f(twoLabels(), false, settings+"['node=gw']\nevents.fleet = true", "")
	f(twoLabels(), false, settings+"events.fleet = false\n['node=gw']\nlisten = [':1']", "events.fleet different values")
	f(twoLabels(), false, "['app=shop']\nevents.fleet = true\n['zone=z1']\nevents.fleet = true", "")
}

// An accepted file gives a node its settings key by key, whichever label is newer, and the export says the same.
func TestSettingsCombineKeyByKey(t *testing.T) {
	scopes := []keeperapi.Scope{keeperapi.Fleet, "app=shop", "zone=z1", "node=gw"}
	rapid.Check(t, func(t *rapid.T) {
		text, want := "", configitem.Values{}
		for _, scope := range scopes {
			text += "[" + Key(string(scope)) + "]\n"
			for _, key := range []string{"auth.jwt.issuer", "auth.jwt.cookie"} {
				if value := rapid.SampledFrom([]string{"", "", "a", "b"}).Draw(t, key); value != "" {
					text, want[key] = text+key+" = '"+value+"'\n", value
				}
			}
		}
		s := twoLabels()
		p, err := planOf(s, true, text)
		if err != nil {
			if !strings.Contains(err.Error(), "the node gw has the labels") {
				t.Fatal(err)
			}
			return
		}
		for _, change := range p.Items {
			s.set(change.Scope, settingsKnob, string(change.Template))
		}
		for _, order := range [][]keeperapi.Scope{scopes, {scopes[0], scopes[2], scopes[1], scopes[3]}} {
			got := configitem.Values{}
			for _, scope := range order {
				if s.document(scope, settingsKnob) != "" {
					got = s.settings(scope)
				}
			}
			if d := cmp.Diff(want, got); d != "" {
				t.Fatalf("%s\n%s", text, d)
			}
		}
		for _, again := range []string{text, s.File().Text()} {
			if p, err := planOf(s, true, again); err != nil || summary(p) != "" {
				t.Fatalf("%v, %+v in\n%s", err, p, again)
			}
		}
	})
}
