package backend

import (
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	tokenSecret = "a secret of the tests, long enough\n"
	hookKey     = "0123456789abcdef0123456789abcdef"
	hookSecret  = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n"
	otherSecret = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
)

func TestSignTokenRefusesBadInput(t *testing.T) {
	for secret, c := range map[string]Claims{"short": {User: "ann", TTL: time.Hour}, tokenSecret: {User: "ann"}, hookKey: {TTL: time.Hour}} {
		if _, err := SignToken([]byte(secret), c); err == nil {
			t.Errorf("signed %+v with %q", c, secret)
		}
	}
}

func TestSecretsAsWindowsSavesThem(t *testing.T) {
	utf16 := func(text string) string { return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	for _, save := range []func(string) string{func(text string) string { return "\uFEFF" + text + "\r\n" }, utf16} {
		token, err := SignToken([]byte(save(hookKey)), Claims{User: "ann", TTL: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		text := token[:strings.LastIndex(token, ".")]
		if want := text + "." + base64.RawURLEncoding.EncodeToString(mac([]byte(hookKey), []byte(text))); token != want {
			t.Errorf("%q does not sign like its text", save(hookKey))
		}
		if _, err := VerifyWebhook(save(hookSecret), signed(0, "{}"), []byte("{}")); err != nil {
			t.Error(err)
		}
	}
}

func signed(age time.Duration, body string) http.Header {
	at := strconv.FormatInt(time.Now().Add(-age).Unix(), 10)
	signature := base64.StdEncoding.EncodeToString(mac([]byte(hookKey), []byte("id."+at+"."+body)))
	return http.Header{"Webhook-Id": {"id"}, "Webhook-Timestamp": {at}, "Webhook-Signature": {"v1,AAAA v1," + signature}}
}

func TestVerifyWebhook(t *testing.T) {
	for name, tc := range map[string]struct {
		secrets, body string
		header        http.Header
	}{
		"good": {hookSecret, "{}", signed(0, "{}")}, "changed": {hookSecret, "{ }", signed(0, "{}")}, "unsigned": {hookSecret, "{}", nil},
		"old": {hookSecret, "{}", signed(time.Hour, "{}")}, "early": {hookSecret, "{}", signed(-time.Hour, "{}")}, "not JSON": {hookSecret, "{", signed(0, "{")},
		"other secret": {otherSecret, "{}", signed(0, "{}")}, "no secret": {"", "{}", signed(0, "{}")}, "empty secret": {"whsec_", "{}", signed(0, "{}")},
	} {
		if _, err := VerifyWebhook(tc.secrets, tc.header, []byte(tc.body)); (err == nil) != (name == "good") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzVerifyWebhook(f *testing.F) {
	f.Add("v1,AAAA", `{"data":{"events":[{"seq":1}]}}`)
	f.Fuzz(func(t *testing.T, signature, body string) {
		header := signed(0, body)
		VerifyWebhook(hookSecret, header, []byte(body)) // must not panic
		header.Set("Webhook-Signature", signature)
		if _, err := VerifyWebhook(hookSecret, header, []byte(body)); err == nil {
			t.Errorf("accepted the signature %q", signature)
		}
	})
}
