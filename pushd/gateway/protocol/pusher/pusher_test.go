package pusher

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
)

const (
	secret  = "7ad3773142a6692b25b8"
	shopApp = "[shop]\nid = '1'\nkey = 'k'\nsecrets = ['" + secret + "']\n"
)

// The vectors are those of Pusher's documentation.
func TestSign(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if got := Sign(secret, text); !strings.HasPrefix(got, want) || len(got) != 64 {
			t.Errorf("Sign(%q) = %s, want %s…", text, got, want)
		}
	}
	f("1234.1234:private-foobar", "58df8b0c36d6982b")
	f(`1234.1234::user::{"id":"12345"}`, "4708d583dada6a56")
}

func TestSocketIDDiffersWhenAHandleRepeats(t *testing.T) {
	first := protocol.ConnID{ConnID: push.ConnID{Epoch: push.NewEpoch(), Handle: push.MakeHandle(0, 255, push.SlotMax, 1)}, Opened: 7}
	later, elsewhere := first, first
	later.Opened, elsewhere.Epoch = 1<<32-1, push.NewEpoch()
	seen := map[string]bool{}
	for _, id := range []protocol.ConnID{first, later, elsewhere} {
		text := SocketID(id)
		if back, ok := ParseSocketID(text); !ok || back != id || seen[text] || !regexp.MustCompile(`^\d+\.\d+$`).MatchString(text) {
			t.Errorf("%+v is %s, which reads as %+v, %v", id, text, back, ok)
		}
		seen[text] = true
	}
}

func FuzzParseSocketID(f *testing.F) {
	f.Add("1234.1234")
	f.Add("1234567890123456.655370000000007")
	f.Fuzz(func(t *testing.T, text string) {
		if id, ok := ParseSocketID(text); ok {
			if _, valid := push.ParseConnID(id.String()); SocketID(id) != text || !valid && id.Handle != 0 {
				t.Errorf("%q reads as %+v", text, id)
			}
		}
	})
}

func TestParseApps(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		_, err := ParseApps([]byte(text), []string{"shop", "chat"})
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret[2:8])) {
			t.Errorf("%q: got %v, want %q and no secret", text, err, want)
		}
	}
	f(shopApp+"webhook_url = 'https://a.example/x'\nwebhook_events = ['cache_miss']\norigins = ['http://a.example:81']", "")
	f("", "no application")
	f("id = '1'", "table")
	f("[shop]\nsecrets = ["+secret+"]", "line 2")
	f("[shop]\nsecrets = '"+secret+"'", "line 2")
	f(shopApp+"secret = 'x'", "unknown setting shop.secret")
	f(strings.Replace(shopApp, "shop", "other", 1), "add --app other")
	f(shopApp+strings.Replace(shopApp, "shop", "chat", 1), "same id or key")
	f(strings.Replace(shopApp, "'k'", "'a/b'", 1), "id and key")
	f(strings.Replace(shopApp, secret, "", 1), "must not be empty")
	f(shopApp+"webhook_url = 'a.example'", "webhook_url")
	f(shopApp+"auth_timeout = 30", "auth_timeout")
	f(shopApp+"webhook_batch = true", "need a webhook_url")
	f(shopApp+"webhook_url = 'http://a.example'\nwebhook_events = ['joined']", `"joined"`)
	f(shopApp+"origins = ['https://a.example/a']", "without a path")
}

func FuzzParseApps(f *testing.F) {
	f.Add(shopApp)
	f.Add("shop = {}\n[[chat]]")
	f.Fuzz(func(t *testing.T, text string) {
		apps, _ := ParseApps([]byte(text), []string{"shop"})
		for _, a := range apps {
			if a.Name != "shop" || a.Key == "" || a.Secrets[0] == "" {
				t.Errorf("%q gives %+v", text, a)
			}
		}
	})
}

func TestCloseCodes(t *testing.T) {
	want := map[push.CloseReason]uint16{push.CloseAuth: 4009, push.CloseKicked: 4009, push.CloseExpired: 4009, push.CloseDrain: 4200,
		push.CloseHeartbeat: 4201, push.CloseSlow: 4100, push.CloseAppFull: 4100, push.CloseShadow: 4100, push.CloseOversize: 1009}
	for why := range push.CloseReasonCount {
		// 4000 would switch pusher-js to TLS, and 4001 means an unknown application.
		if got := closeCode(why); got == 4000 || got == 4001 || want[why] != 0 && got != want[why] {
			t.Errorf("%s closes with %d, want %d", why, got, want[why])
		}
	}
}

func newDialect(t testing.TB) *Dialect {
	list, err := ParseApps([]byte(shopApp+"client_events = true\nwebhook_url = 'http://a.example'"), []string{"shop"})
	if err != nil {
		t.Fatal(err)
	}
	d := &Dialect{Apps: new(Apps), Hook: func(*App, HookEvent) {}}
	d.Apps.Set(list)
	return d
}

// checkTypes holds a frame to what the SDKs for Swift and .NET need, and returns it without the other fields.
func checkTypes(t *testing.T, text []byte) string {
	t.Helper()
	var f struct {
		Event, Channel string
		Data           any
		UserID         string `json:"user_id"`
	}
	err := json.Unmarshal(text, &f)
	_, isObject := f.Data.(map[string]any)
	data, isString := f.Data.(string)
	if err != nil || !utf8.Valid(text) || f.Event == "" || isObject != (f.Event == "pusher:error") || !isObject && !isString {
		t.Fatalf("%s is not a valid frame: %v", text, err)
	}
	return strings.TrimSpace(f.Event + " " + f.Channel + " " + data + " " + f.UserID)
}

func TestTranslate(t *testing.T) {
	d := newDialect(t)
	f := func(tail, wantTo, want string) {
		t.Helper()
		out, to := d.Translate([]byte("{"), []byte(tail))
		got := ""
		if len(out) > 1 {
			got = checkTypes(t, out)
		}
		if got != want || to != wantTo {
			t.Errorf("%s\ngives %q to %q\nwant  %q to %q", tail, got, to, want, wantTo)
		}
	}
	f(`"group":"shop:a","event":"App\\E","data":{"n": 1}}`, "shop:a", `App\E a {"n": 1}`)
	f(`"gpos":"x","id":"1","group":"shop:a","data":"text"}`, "shop:a", `message a text`)
	f(`"user":"shop:a:b","data":null}`, "shop:a:b", `message #server-to-user-a:b null`)
	f(`"data":1}`, "", `message  1`)
	f(`"group":"shop:a","event":"pusher:error","data":1}`, "shop:a", `pushfleet:pusher:error a 1`)
	f(`"group":"shop:private-a","event":"paid","from":"shop:u","data":1}`, "shop:private-a", `client-paid private-a 1`)
	const room = "shop:presence-a"
	f(`"group":"`+room+`","event":"client-x","from":"shop:u","data":1}`, room, `client-x presence-a 1 u`)
	f(`"type":"join","group":"`+room+`","user":"shop:u"}`, room, `pusher_internal:member_added presence-a {"user_id":"u","user_info":null}`)
	f(`"type":"join","group":"`+room+`","user":"shop:u","update":true}`, room, `pusher_internal:member_added presence-a {"user_id":"u","user_info":null}`)
	f(`"type":"join","group":"shop:a","user":"shop:u"}`, "shop:a", ``)
	f(`"type":"leave","group":"`+room+`","user":"shop:u"}`, room, `pusher_internal:member_removed presence-a {"user_id":"u"}`)
	f(`"type":"members","group":"`+room+`","members":[{"user":"shop:u"},{"user":"shop:v","info":{"a":1}}]}`, room,
		`pusher_internal:subscription_succeeded presence-a {"presence":{"count":2,"hash":{"u":null,"v":{"a":1}},"ids":["u","v"]}}`)
	f(`"type":"no_last","group":"shop:cache-a"}`, "shop:cache-a", `pusher:cache_miss cache-a {}`)
	f(`"type":"later","group":"shop:a"}`, "shop:a", ``)
}

// FuzzData checks that the text of an event reaches a client byte for byte.
func FuzzData(f *testing.F) {
	for _, seed := range []string{``, `{}`, ` {} `, "{\n}", `"quoted"`, `12`, `{"a":"\u00e9"}`, `[1,]`, `null`, "\x00é", strings.Repeat("[", 20000) + strings.Repeat("]", 20000)} {
		f.Add(seed)
	}
	d := newDialect(f)
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) { // JSON decoding has replaced such bytes
			return
		}
		out, _ := d.Translate([]byte("{"), []byte(`"group":"shop:a","data":`+string(DataValue(text))+`}`))
		var got struct{ Data string }
		if err := json.Unmarshal(out, &got); err != nil || got.Data != text {
			t.Errorf("%.100q arrives as %.100q: %v", text, got.Data, err)
		}
	})
}

func FuzzTranslate(f *testing.F) {
	f.Add(`"type":"members","group":"shop:presence-a","members":[{"user":"shop:u","info":1}]}`)
	f.Add(`"id":"1","user":"shop:u","event":"e","data":[1]}`)
	d := newDialect(f)
	f.Fuzz(func(t *testing.T, tail string) {
		if out, _ := d.Translate([]byte("{"), []byte(tail)); len(out) > 1 && utf8.ValidString(tail) {
			checkTypes(t, out)
		}
	})
}

// guest is a connection that has no signature.
type guest struct {
	protocol.Client // Login, Authorized and Close must not be called
	t               *testing.T
}

func (guest) ID() protocol.ConnID                  { return protocol.ConnID{} }
func (guest) CountCommand(string, error)           {}
func (guest) CountSubscribe(string, string, error) {}
func (guest) App() string                          { return "shop" }
func (guest) User() (string, []byte)               { return "", nil }
func (guest) Member(string) (string, bool)         { return "", false }
func (g guest) Send(text []byte)                   { checkTypes(g.t, text) }

func (g guest) Execute(cmd protocol.Command) *protocol.CommandError {
	channel, own := strings.CutPrefix(cmd.Group, "shop:")
	if cmd.Type != protocol.CmdUnbind && (cmd.Type != protocol.CmdBind || !own || !Channel(channel).Valid() || Channel(channel).Signed()) {
		g.t.Errorf("executed without a signature: %+v", cmd)
	}
	return nil
}

// FuzzReceive checks that every response has the right types, and that a client without a signature can join
// only public channels.
func FuzzReceive(f *testing.F) {
	for _, seed := range []string{``, `null`, `{"event":"pusher:ping"}`, `{"event":"pusher:subscribe","data":"{\"channel\":\"a\"}"}`,
		`{"event":"pusher:subscribe","data":{"channel":"presence-a","auth":"k:","channel_data":"{}"}}`, `{"event":"pusher:subscribe","data":{"channel":"#server-to-user-"}}`,
		`{"event":"pusher:signin","data":{"auth":"k:00","user_data":"{\"id\":\"1\"}"}}`, `{"event":"client-a","channel":"private-a","data":{}}`, `{"event":"pusher:unsubscribe","data":1}`} {
		f.Add([]byte(seed))
	}
	d := newDialect(f)
	f.Fuzz(func(t *testing.T, message []byte) { d.Receive(guest{t: t}, message) })
}

func FuzzParseMember(f *testing.F) {
	f.Add(`{"user_id":12,"user_info":{"a":` + "\n" + `1}}`)
	f.Add(`{"user_id":null}`)
	f.Fuzz(func(t *testing.T, text string) {
		m, err := parseMember(text, "user_id")
		if err == nil && (!ValidName(m.id) || len(m.info) > UserInfoMax || m.info != nil && !json.Valid(m.info) || strings.ContainsAny(string(m.info), "\r\n")) {
			t.Errorf("%q gives %+v", text, m)
		}
	})
}
