package pusher

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

const (
	testSecret = "7ad3773142a6692b25b8"
	emptyMD5   = "d41d8cd98f00b204e9800998ecf8427e"
	objectMD5  = "99914b932bd37a50b983c5e7c90ae93b" // of {}
	stamped    = "auth_key=k&auth_timestamp=1000&auth_version=1.0"
)

var testApp = pusher.App{Name: "shop", Key: "k", Secrets: []string{"the-new-secret-of-20", testSecret}}

func TestVerify(t *testing.T) {
	// f signs a path and a query, sends another URL with that signature, and expects an error with want in it.
	f := func(signed, sent, body string, now int64, want string) {
		t.Helper()
		u, _ := url.ParseRequestURI(sent + "&auth_signature=" + pusher.Sign(testSecret, "POST\n"+strings.Replace(signed, "?", "\n", 1)))
		query, err := verify(&testApp, "POST", u, time.Unix(now, 0))
		if err == nil {
			err = verifyBody(query, []byte(body))
		}
		if (want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", sent, err, want)
		}
	}
	const plain = "/apps/1/events?" + stamped
	same := func(uri, body string, now int64, want string) { t.Helper(); f(uri, uri, body, now, want) }
	same(plain, "", 1600, "")
	same(plain, "", 400, "")
	same(plain, "", 1601, "auth_timestamp")
	same(plain, "", 399, "auth_timestamp")
	same(strings.Replace(plain, "1000", "-9223372036854775808", 1), "", 1000, "auth_timestamp")
	same(plain+"&body_md5="+objectMD5, "{}", 1000, "")
	same(plain+"&body_md5="+emptyMD5, "", 1000, "") // Python
	same(plain, "{}", 1000, "body_md5")
	same(plain+"&body_md5="+objectMD5, "{ }", 1000, "body_md5")
	same(plain+"&body_md5="+objectMD5, "", 1000, "body_md5")
	same(strings.Replace(plain, "=k", "=other", 1), "", 1000, "auth_key")
	same(strings.Replace(plain, "1.0", "2.0", 1), "", 1000, "auth_version")
	same(plain+"&info=a&INFO=b", "", 1000, "repeated")
	f(plain, "/behind/proxy"+plain, "", 1000, "")
	same("/behind/proxy"+plain, "", 1000, "")
	f(plain+"&info=a,b", plain+"&info=a%2Cb", "", 1000, "") // PHP
	f(plain+"&info=a,b;c", "/apps/1/events?INFO=a,b;c&"+stamped, "", 1000, "")
	f(plain, plain+"&info=a", "", 1000, "auth_signature")
	f(plain, strings.Replace(plain, "events", "batch_events", 1), "", 1000, "auth_signature")
}

func FuzzVerify(f *testing.F) {
	f.Add("/apps/1/events?" + stamped + "&auth_signature=00")
	f.Add("/x/apps/%2F?a;b=%zz")
	f.Fuzz(func(t *testing.T, uri string) {
		u, err := url.ParseRequestURI(uri)
		if err != nil {
			return
		}
		if _, err := verify(&testApp, "POST", u, time.Unix(1000, 0)); err == nil {
			t.Errorf("%q is accepted without the secret", uri)
		}
		for _, route := range routes {
			route.match(uri)
		}
	})
}

// FuzzEvent checks that an event that passes gives valid messages within its application.
func FuzzEvent(f *testing.F) {
	f.Add([]byte(`{"name":"a","data":"{}","channels":["a","#server-to-user-b"],"socket_id":"1.2","info":"user_count"}`))
	f.Add([]byte(`{"name":"a","data":{},"channel":"a"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var e event
		if decode(body, &e) != nil || e.check() != nil {
			return
		}
		for _, m := range e.messages(&testApp) {
			if m.CheckTarget(false) != nil || m.SetData(m.Data) != nil || m.Multiline() || !strings.HasPrefix(m.User.View()+m.Group.View(), "shop:") {
				t.Errorf("%q gives %+v", body, m)
			}
		}
	})
}
