package redact

import (
	"strings"
	"testing"
)

func TestURL(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		if got := URL(in); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
	f("", "")
	f("nats://a:4222,nats://b:4222", "nats://a:4222,nats://b:4222")
	f("nats://u:secret@a:4222, tls://u:secret@b", "nats://u:xxxxx@a:4222, tls://u:xxxxx@b")
	f("nats://secret@a:4222", "nats://xxxxx@a:4222")
	f("nats://u:se,c/r@e t#@a", "nats://u:xxxxx@a")
	f("nats://u:sec?ret@a", "nats://xxxxx")
	f("u:secret@a:4222", "u:xxxxx@a:4222")
	f("u:secret@a:4222,nats://b", "u:xxxxx@a:4222,nats://b")
	f("shop=https://u:secret@a/hook,chat=https://b/?code=secret&secret", "shop=https://u:xxxxx@a/hook,chat=https://b/?code=xxxxx&xxxxx")
}

func TestText(t *testing.T) {
	in, want := `Get "https://a/keys?key=secret": refused; ask ops@example.com`, `Get "https://a/keys?key=xxxxx": refused; ask ops@example.com`
	if got := Text(in); got != want {
		t.Error(got)
	}
}

func FuzzURL(f *testing.F) {
	f.Add("a,b@c/?")
	f.Fuzz(func(t *testing.T, rest string) {
		if got := URL("nats://u:SECRET" + rest + "@host"); !strings.Contains(rest, "://") && strings.Contains(got, "SECRET") {
			t.Error(got)
		}
	})
}

func TestWebhookHidesThePath(t *testing.T) {
	for in, want := range map[string]string{
		"https://a":                               "https://a",
		"https://a/?code=secret":                  "https://a/?code=xxxxx",
		"nats://a/subject":                        "nats://a/subject",
		"HTTPS://u:secret@a/secret?secret":        "HTTPS://u:xxxxx@a/xxxxx-2bb8?xxxxx",
		"shop=http://a/secret,chat=http://b/se,t": "shop=http://a/xxxxx-2bb8,chat=http://b/xxxxx-8873",
	} {
		if got := Webhook(in); got != want || strings.Count(Webhook(got), "-2bb8") != strings.Count(got, "-2bb8") {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
}
