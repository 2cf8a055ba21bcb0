package origin

import (
	"strings"
	"testing"
)

func TestOriginsAsPeopleWriteThem(t *testing.T) {
	f := func(entry, origin string, want bool) {
		t.Helper()
		parsed, err := Parse(entry)
		if got := (List{parsed}).Names(origin); err != nil || got != want {
			t.Errorf("%s names %s: %v, %v", entry, origin, got, err)
		}
	}
	f("HTTPS://App.example:443/", "https://app.example", true)
	f("http://[0::1]:80", "http://[::1]", true)
	f("capacitor://localhost", "capacitor://localhost", true)
	f("https://app.example:80", "https://app.example", false)
	f("https://*.app.example", "https://eu.app.example", true)
	f("https://*.app.example", "https://eu.app.example:8443", false)
	f("https://*.app.example", "https://otherapp.example", false)
	f("https://*.app.example", "https://eu.app.example.test", false)
	f("https://*.Bücher.example", "https://eu.xn--bcher-kva.example", true)
	f("*", "null", false)
}

func TestUnusableEntriesAreRefused(t *testing.T) {
	for _, entry := range []string{"", "null", "app.example", "//app.example", "https://app.example/a", "https://u@app.example",
		"https://app.example?a", "https://bü_cher.example", "https://*", "https://app.*", "http://localhost:*", "http://a:70000"} {
		if _, err := Parse(entry); err == nil {
			t.Errorf("%q was accepted", entry)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("https://*.App.example:443")
	f.Add("http://[::1]:8080")
	f.Fuzz(func(t *testing.T, entry string) {
		parsed, err := Parse(entry)
		if err == nil && !(List{parsed}).Allows(strings.ReplaceAll(parsed, "*", "a")) {
			t.Errorf("%q matches nothing", entry)
		}
	})
}
