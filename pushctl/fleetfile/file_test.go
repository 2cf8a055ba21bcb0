package fleetfile

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
)

// newState is a fleet of the node gw with the label app=shop, as its admin sees it.
func newState() *State {
	s := &State{Whole: true, Templates: map[string]string{}, Caller: keeperapi.Caller{Role: keeperapi.RoleAdmin},
		Nodes: []keeperapi.NodeInfo{{Node: keeperapi.Node{ID: "gw", Labels: map[string]string{"app": "shop"}}}}}
	for _, name := range []string{"a.b", "a.b.c", "queue.messages_max"} { // the first is a value and a table at once
		s.Knobs = append(s.Knobs, keeperapi.KnobInfo{Nodes: 1, Decl: keeperapi.Decl{Name: name, Type: "int", Default: "1", Min: "0", Max: "99999"}})
	}
	s.Knobs = append(s.Knobs, keeperapi.KnobInfo{Nodes: 1, Decl: keeperapi.Decl{Name: "groups.public", Type: "enum", Default: "none", Values: []string{"none", "GROUP,…"}}})
	for _, item := range configitem.All() {
		s.Items = append(s.Items, keeperapi.KnobInfo{Decl: keeperapi.Decl{Name: item.Knob()}})
	}
	return s
}

func (s *State) set(scope keeperapi.Scope, name, value string) *State {
	if configitem.IsKnob(name) {
		id := fmt.Sprint(keeperapi.DocumentPrefix, len(s.Templates))
		s.Templates[id], value = value, id
	}
	k := s.knob(name)
	k.Values = append(k.Values, keeperapi.ScopedValue{Scope: scope, Value: keeperapi.Value{Value: value}})
	return s
}

func planOf(s *State, prune bool, texts ...string) (*Plan, error) {
	f := File{}
	for i, text := range texts {
		if err := f.Overlay(fmt.Sprint("f", i), []byte(text)); err != nil {
			return nil, err
		}
	}
	return Compare(s, f, Options{Prune: prune, Now: time.Unix(1e9, 0), Getenv: func(name string) string { return map[string]string{"SET": "one\n# old\ntwo\n"}[name] }})
}

// summary has a line for each change.
func summary(p *Plan) string {
	var lines []string
	for _, c := range p.Items {
		text := strings.TrimPrefix(string(c.Template), "# from pushctl apply\n")
		lines = append(lines, Place(c.Scope, c.Item.Name)+": "+strings.Join(strings.Fields(text), " "))
	}
	for _, a := range p.Knobs {
		lines = append(lines, Place(a.Scope, a.Knob)+": "+a.Value)
	}
	for _, t := range p.Tokens {
		lines = append(lines, fmt.Sprint("token ", t.Name, ": ", t.Role, t.Users, t.Expires))
	}
	return strings.Join(lines, "\n")
}

func TestPlan(t *testing.T) {
	f := func(s *State, prune bool, want string, texts ...string) {
		t.Helper()
		p, err := planOf(s, prune, texts...)
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(want, summary(p)); d != "" {
			t.Error(d)
		}
	}
	const fleet = keeperapi.Fleet
	f(newState(), false, "queue.messages_max: 2000", "[fleet.queue]\nmessages_max = 5", "[fleet]\n'queue.messages_max' = '2,000'")
	f(newState(), false, "", "['app=shop']\na.b = 5\n[fleet]\na.b = 5\n[tokens.x]\nrole = 'read'", "'app=shop'.omit = true\nfleet.a.b.omit = true\ntokens.x.omit = true")
	f(newState(), false, `groups.public: ["staff\u0020party","news"]`, "[fleet]\ngroups.public = ['staff party', 'news']")
	f(newState().set(fleet, "groups.public", "a"), false, "groups.public: none", "[fleet]\ngroups.public = []")
	f(newState(), false, "token x: read[] 1893456000000", "[tokens.x]\nrole = 'read'\nexpires = 2030-01-01")
	f(newState(), false, "", "[tokens.x]\nrole = 'read'\nexpires = 2000-01-01")

	// A scope inherits the fleet's settings, although the keepers store a whole version for it.
	scoped := func() *State {
		return newState().set(fleet, settingsKnob, "listen = [':1']\nauth.jwt.issuer = 'a'").set("app=shop", settingsKnob, "listen = [':1']\nauth.jwt.issuer = 'b'")
	}
	f(scoped(), false, `settings: auth.jwt.issuer = "a" listen = [":2"]`+"\n"+`settings on app=shop: auth.jwt.issuer = "b" listen = [":2"]`, "[fleet]\nlisten = [':2']")
	f(scoped(), false, `settings on x=y: events.fleet = true listen = [":1"]`, "['x=y']\nevents.fleet = true\nauth.jwt.issuer.omit = true")
	f(scoped(), true, `settings: listen = [":1"]`+"\nsettings on app=shop: ", "[fleet]\nlisten = [':1']")

	// The first domain opens HTTPS, and --prune does not close it while the file has a domain.
	const domain = "[domains.'a.example']\nemail = 'x'"
	f(newState(), false, `acme: ["a.example"] email = "x"`+"\n"+`settings: api.on_client_port = true listen_tls = [":443"]`, domain)
	f(newState().set(fleet, domainsKnob, "['a.example']\nemail = 'x'").set(fleet, settingsKnob, "listen_tls = [':443']"), true, "", domain)

	f(newState(), false, `webhook: secrets = ["one", "two", "three"]`, "[fleet.config.webhook]\nsecrets = [{ env = 'UNSET' }]", "fleet.config.webhook.secrets = [{ env = 'SET' }, 'three']")
}

func TestMistakesAreRefusedWithTheirLine(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if _, err := planOf(newState(), false, "# a comment\n"+text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s\ngot %v, want %s", text, err, want)
		}
	}
	f("[flet]", "f0:2: flet is not a scope; did you mean fleet?")
	f("a.b = 1", "f0:2: a is not a scope")
	f("['app=']", "is not a scope")
	f("[fleet]\na.b =", "f0:3: ")
	f("[fleet]\nx = '''\na.b = 1\n'''\n[fleet.queue]\nmessage_max = 1", `f0:7: there is no key "queue.message_max"; did you mean queue.messages_max?`)
	f("[fleet]\nqueue.messages_max = 10.000", `f0:3: queue.messages_max: "10.000"`)
	f("[fleet]\nqueue.messages_max = 1\n'queue.messages_max' = 2", "occurs twice in [fleet]")
	f("[fleet]\nqueue.messages_max = { env = 'SET' }", "f0:3: there is no key")
	f("[fleet]\nstate_dir = '/tmp'", "f0:3: state_dir is a setting of each host")
	f("[fleet]\nlisten = ['example.com']", `f0:3: listen: "example.com" is not an address`)
	f("[fleet]\nproxy_trusted = ['10.0.0.0', '255.0.0.0']", "netmask")
	f("[fleet]\nauth.jwt.issuer = 5", "wrong type")
	f("[fleet.config.weebhook]\nurl = 'x'", `f0:2: there is no key "config.weebhook"; did you mean config.webhook?`)
	f("[fleet.config.apps.shop]\n\nsecret = ['s3cret']", `f0:4: there is no key "secret" in [fleet.config.apps.shop]; did you mean secrets?`)
	f("[fleet.config.apps]\nurl = 'x'", "f0:3: fleet.config.apps.url must be a table")
	f("[fleet.config.settings]\nlisten = []", "write its keys")
	f("[domains.push.example.com]", "put a name with dots in quotes")
	f("[fleet]\nconfig.token_secret = 's3cret'", "f0:3: config.token_secret must be a reference")
	f("[fleet]\nconfig.token_secret = { file = 'a', if_mising = 'keep' }", "did you mean if_missing?")
	f("[fleet]\nconfig.token_secret = { file = 'a', env = 'B' }", "either a file or a variable")
	f("[fleet]\nconfig.token_secret = { file = '/dev/null' }", "is empty")
	f("[fleet]\nconfig.deny = ['192.0.2.1', 'nobody']", `f0:3: config.deny: "nobody" is not an address`)
	f("[fleet]\nqueue.messages_max = [3]", "f0:3: queue.messages_max takes one value, not a list")
	f("[fleet]\nqueue.messages_max = true", "f0:3: queue.messages_max cannot be true")
	f("['app = shop']\na.b = 1", `f0:2: "app = shop" is not a scope: write NAME=VALUE without spaces`)
	f("[fleet]\nconfig.token_secret = { env = 'EMPTY' }", "the variable EMPTY is empty or not set")
	f("'app=shpo' = { omit = true }", `f0:2: no earlier file has "app=shpo"`)
	f("tokens.x.omit = true", "nothing to omit")
	f("fleet.config.apps.x.omit = true", "nothing to omit")
	f("[tokens.x]\nrole = 'publish'\nuser = ['a']", "f0:4: there is no key \"user\" in [tokens.x]; did you mean users?")
	f("[tokens.x]\nrole = 'publish'\nusers = []", "users: the list is empty")
	f("[tokens.x]\nrole = 'read'\nexpires = '90d'", "expires is not a date")
	f("[tokens.x]\nrole = 'publish'\nevent_age_max = 'soon'", "event_age_max: ")
	f("[tokens.x]\nrole = 'publish'\nevent_age_max = '0s'", "out of range")
	f("[tokens.x]", "f0:2: token x: the role is missing")
	f("format = 2", "supports only up to 1")
	var many strings.Builder
	for i := range changesMax + 1 {
		fmt.Fprintf(&many, "['n=%d']\na.b = 2\n", i)
	}
	f(many.String(), "1001 changes exceed")
}

func TestAllMistakesAreReportedInTheOrderOfLines(t *testing.T) {
	_, err := planOf(newState(), false, `[fleet]
zzz = 1
config.certificates = [{ file = 'no/b' }, { file = 'no/c' }]
aaa = 1
[fleet.config.webhook]
url = { env = 'U' }
secrets = [{ env = 'S' }]
[tokens.b]
role = 'none'
[tokens.a]`)
	var lines []int
	for _, text := range strings.Split(fmt.Sprint(err), "\n  ")[1:] {
		_, line := positionOf(text)
		lines = append(lines, line)
	}
	if !cmp.Equal(lines, []int{2, 3, 3, 4, 6, 7, 8, 10}) {
		t.Error(err)
	}
}

// Whatever the keepers hold is no difference from its own export, with or without --prune.
func TestExportReadsBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newState()
		odd := rapid.StringOfN(rapid.RuneFrom([]rune("a.\"'\\\t\x7f é<=#]")), 1, 5, -1)
		for _, scope := range []keeperapi.Scope{keeperapi.Fleet, "app=shop", "node=gw-3", "zone=a:b/c.d@e"} {
			entries := table{odd.Draw(t, "name"): table{"url": odd.Draw(t, "url"), "secrets": []any{configitem.Hidden}, "headers": table{odd.Draw(t, "header"): configitem.Hidden}}}
			values := map[string]string{"a.b": "7", "a.b.c": "0", "groups.public": `["staff\u0020party","news"]`, "config.deny": "192.0.2.0/24\n2001:db8::/32\n",
				"config.token_keys": configitem.Hidden, "config.apps": string(configitem.TableText(entries)), "config.pusher": "# no entries\n",
				domainsKnob:  "['a.example']\ndirectory = 'https://ca.example'\n",
				settingsKnob: rapid.SampledFrom([]string{"listen = [':1']", "listen = ':1'\nevents.fleet = false", "listen_tls = []", "\n"}).Draw(t, "settings")}
			for _, name := range sorted(values) {
				if rapid.Bool().Draw(t, name) {
					s.set(scope, name, values[name])
				}
			}
		}
		s.Tokens = []keeperapi.Token{{Name: "a.b@c", Role: "publish", Expires: 1893456000123, Rights: keeperapi.Rights{Users: []string{"z", odd.Draw(t, "user")}}}}
		text := s.File().Text()
		p, err := planOf(s, rapid.Bool().Draw(t, "prune"), text)
		if err != nil || summary(p) != "" || len(p.Omitted) > 0 {
			t.Fatalf("%v, %+v in\n%s", err, p, text)
		}
	})
}

func TestValuesOnANode(t *testing.T) {
	s := newState().set("app=shop", "a.b", "5").set("node=gw", "a.b.c", "5")
	p, err := planOf(s, true, "[fleet]\na.b = 9\n['app=shop']\na.b = 5\n['app=chat']\nqueue.messages_max = 3")
	if err != nil || !cmp.Equal(p.On("gw"), map[string]string{"a.b.c": "1"}) || !cmp.Equal(p.On(""), map[string]string{"a.b": "9"}) {
		t.Errorf("%v, %v, %v", err, p.On("gw"), p.On(""))
	}
}

func TestSchemaHasEveryKey(t *testing.T) {
	s := newState()
	var schema struct {
		Definitions struct {
			Scope struct{ Properties map[string]json.RawMessage }
		}
	}
	if err := json.Unmarshal(Schema(s.Knobs).JSON(), &schema); err != nil {
		t.Fatal(err)
	}
	keys := schema.Definitions.Scope.Properties
	for _, name := range append(nodeconfig.LiveKeys(), "queue.messages_max", "config.apps", "config.deny") {
		first, _, _ := strings.Cut(name, ".")
		if keys[name] == nil || keys[first] == nil {
			t.Errorf("the schema lacks %s", name)
		}
	}
	if keys["state_dir"] != nil || keys[settingsKnob] != nil {
		t.Error("the schema has keys that the file cannot have")
	}
}

func FuzzFile(f *testing.F) {
	f.Add("[fleet]\nqueue.messages_max = 5\nlisten = [':1']\nconfig.deny = ['::1']\n['app=shop'.config.apps.a]\nsecrets = [{ env = 'A' }]", "[tokens.a]\nrole = 'read'")
	f.Add("fleet.config.webhook = { file = 'x' }\n[domains.'a.b']", "fleet.config.webhook.url.omit = true\n[[fleet.a]]")
	f.Fuzz(func(t *testing.T, base, overlay string) {
		file := File{}
		if file.Overlay("base", []byte(base)) != nil || file.Overlay("overlay", []byte(overlay)) != nil {
			return
		}
		if p, err := Compare(newState(), file, Options{}); err == nil && len(p.Omitted) > 0 { // without Getenv, no reference is read
			t.Errorf("an empty fleet keeps %v", p.Omitted)
		}
	})
}

func TestTokenKeepsTheAgeOfItsEvents(t *testing.T) {
	for _, ms := range []int64{0, 1500, 90_000, 365 * 24 * 3_600_000} {
		want := keeperapi.Token{Name: "x", Role: keeperapi.RolePublish, Rights: keeperapi.Rights{EventAgeMS: ms}}
		if got, err := tokenOf("x", tokenTable(want)); err != nil || got.EventAgeMS != ms {
			t.Errorf("%d ms came back as %d: %v", ms, got.EventAgeMS, err)
		}
	}
}
