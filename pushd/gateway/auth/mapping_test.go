package auth

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestNestedAndDottedClaims(t *testing.T) {
	b := newBench(t)
	f := func(mapping, payload, want string) {
		t.Helper()
		var edits jwt.MapClaims
		if err := json.Unmarshal([]byte(payload), &edits); err != nil {
			t.Fatal(err)
		}
		o := b.options()
		o.Claims = strings.Fields(mapping)
		id, err := b.verifier(t, o).Verify(b.sign(t, jwt.SigningMethodHS256, b.secret, b.good(edits)), 0)
		got := fmt.Sprint(id.Users, id.Groups, id.Binds)
		if id.Binds == nil {
			got += " unlimited"
		}
		if err != nil {
			got = string(codeOf(id, err))
		}
		if got != want {
			t.Errorf("%s with %s: got %s (%v), want %s", mapping, payload, got, err, want)
		}
	}
	f("binds=app.channels", `{"app":{"channels":["news"]}}`, "[u-1] [] [news]")
	f("binds=app.channels", `{"app.channels":["news"]}`, "[u-1] [] [news]")
	f("binds=app.channels", `{"app.channels":["news"],"app":{"channels":["*"]}}`, "[u-1] [] [news]")
	f("binds=https://a.example/push.v1.channels", `{"https://a.example/push":{"v1.channels":["news"]}}`, "[u-1] [] [news]")
	f("binds=a.b.c", `{"a.b":{},"a":{"b":{"c":["news"]}}}`, "[u-1] [] [news]")
	f("sub=user.id groups=realm.access.roles", `{"user":{"id":"u7"},"realm":{"access":{"roles":["staff"]}}}`, "[u7] [staff] [] unlimited")
	f("binds=app.channels", `{"app":{"channels":null}}`, "[u-1] [] []")
	f("binds=app.channels", `{"app":{}}`, "[u-1] [] [] unlimited")
	f("binds=app.push.channels", `{"app":{"push":null}}`, "[u-1] [] []")
	f("binds=app.channels", `{"app":"{\"channels\":[\"news\"]}"}`, "claims")
	f("binds=app.push.channels", `{"app":{"push":[{"channels":["news"]}]}}`, "claims")
	f("binds=app.channels", `{"app":{"channels":"news"}}`, "claims")
}

func TestOtherPathSyntaxesAreRefused(t *testing.T) {
	for _, path := range []string{"$.app.channels", "/app/channels", ".app.channels", "app[channels]", `a\.b.channels`, `"a.b".channels`, "app.", "app..channels"} {
		_, err := parseClaimMapping([]string{"binds=" + path})
		if err == nil || !strings.Contains(err.Error(), "auth.jwt.claims") {
			t.Errorf("binds=%s: got %v, want an error that names the setting", path, err)
		}
	}
}

func TestSeveralMappingsInOneEntry(t *testing.T) {
	f := func(want string, entries ...string) {
		t.Helper()
		mapping, err := parseClaimMapping(entries)
		got := fmt.Sprint(mapping)
		if err != nil {
			got = "refused"
		}
		if got != want {
			t.Errorf("%q: got %s (%v), want %s", entries, got, err, want)
		}
	}
	for _, separator := range []string{";", "; ", " ", "\t", ",", " , "} {
		f("map[binds:app.channels groups:]", "binds=app.channels"+separator+"groups=")
		f("refused", "binds=app.channels"+separator+"gruops=")
	}
	f("map[binds:app.channels groups:]", "binds=app.channels;", "groups=")
	f("map[binds:my channels]", "binds= my channels")
	f("refused", "binds=app.channels;roles")
	f("refused", "binds=app.channels&groups=")
}

func TestOnlyAURLClaimMayContainAHash(t *testing.T) {
	for path, accepted := range map[string]bool{
		"app.channels#rooms":            false,
		"app.channels#":                 false,
		"#rooms":                        false,
		"channels#https://wiki.example": false,
		"https://a.example/push#rooms":  true,
	} {
		_, err := parseClaimMapping([]string{"binds=" + path})
		if (err == nil) != accepted {
			t.Errorf("binds=%s: got %v, want accepted = %v", path, err, accepted)
		}
	}
}
