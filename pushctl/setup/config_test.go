package setup

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

func TestNewFileHasOnlyKeysInEffect(t *testing.T) {
	f := func(fleet, otherHost, present, absent string) {
		t.Helper()
		e := &keeperapi.Enrolled{NodeSettings: fleet, Settings: keeperapi.FleetSettings{JWTAudience: "a", JWTIssuer: "i"}}
		text := inherit((&host{}).nodeConfig(e), otherHost, fleetSettings(e))
		values, err := configitem.ParseValues([]byte(text))
		for key := range strings.FieldsSeq(present + " keeper " + absent) {
			if want := strings.Contains(present, key); err != nil || (values[key] != nil) != want {
				t.Errorf("%s should be present: %t; %v\n%s", key, want, err, text)
			}
		}
	}
	f("", "", "listen auth.jwt.audience auth.jwt.issuer", "")
	f("listen = ['127.0.0.1:7400']\nauth.jwt.issuer = 'x'", "", "auth.jwt.audience", "listen auth.jwt.issuer")
	f("listen = []\nevents.fleet = true", "listen = [':80']\nevents.fleet = false\npresence.groups = ['a']", "presence.groups", "listen events.fleet")
}

func TestNewHostGetsNoReplacedKeys(t *testing.T) {
	f := func(e keeperapi.Enrolled, otherHost string, hasKeys bool, required ...string) {
		t.Helper()
		text := inherit((&host{}).nodeConfig(&e), otherHost, nil)
		values, err := configitem.ParseValues([]byte(text))
		if err != nil || (values["auth.jwt.keys"] != nil) != hasKeys || !slices.Equal(values.List("require_config"), required) {
			t.Errorf("want keys: %t, and the required items %q; %v\n%s", hasKeys, required, err, text)
		}
	}
	f(keeperapi.Enrolled{}, "", true)
	f(keeperapi.Enrolled{KeysReplaced: true}, "", false, "token_keys")
	f(keeperapi.Enrolled{KeysReplaced: true, Settings: keeperapi.FleetSettings{JWTKeysURL: "https://id.example/keys"}}, "", false, "token_keys")
	f(keeperapi.Enrolled{KeysReplaced: true}, "listen_tls = [':443']", false, "token_keys", "certificates")
}

func TestPrintedJoinsKeepTheRegion(t *testing.T) {
	r := initResult{HostTokens: []string{"second", "third"}, OperatorToken: "operator"}
	r.region = regionIn([]string{"rack=7", "region=eu"})
	for _, want := range []string{"  pushctl join second --region eu", "  pushctl join third --region eu", "  pushctl join operator"} {
		if !slices.Contains(r.joinLines(), want) {
			t.Errorf("%q lacks %q", r.joinLines(), want)
		}
	}
}
