package publish

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

// limitedProxy refuses bodies above a size, and confirms all other messages.
type limitedProxy struct {
	limit   int
	refused int
	ids     []string
}

func (p *limitedProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	if len(body) > p.limit {
		p.refused++
		return (&script{{413, "<html>Request Entity Too Large</html>"}}).RoundTrip(r)
	}
	var results []string
	for line := range bytes.Lines(body) {
		var m struct{ ID string }
		json.Unmarshal(line, &m)
		p.ids = append(p.ids, m.ID)
		results = append(results, fmt.Sprintf(`{"line":%d,"id":%q,"delivered":1}`, len(results)+1, m.ID))
	}
	return (&script{{200, strings.Join(results, "\n")}}).RoundTrip(r)
}

// sendTogether sends messages in one batch as far as they fit, and returns "ok" or the error code of each.
func sendTogether(t *testing.T, transport http.RoundTripper, messages []Message) (outcomes []string) {
	synctest.Test(t, func(t *testing.T) {
		p := New([]string{"http://node"}, Options{Transport: transport})
		p.idle = make(chan struct{}) // Queue does not start run
		outcomes = make([]string, len(messages))
		for i, m := range messages {
			p.Queue(t.Context(), m, func(_ Result, err error) {
				if outcomes[i] = "ok"; err != nil {
					e, _ := errors.AsType[*Error](err)
					outcomes[i] = e.Code
				}
			})
		}
		p.run()
	})
	return outcomes
}

func TestBatchesAreLimitedByBytes(t *testing.T) {
	f := func(limit, refusalsMax int) {
		t.Helper()
		var messages []Message
		var want []string
		for i := range 500 {
			messages = append(messages, Message{User: "ann", ID: fmt.Sprint(i), Data: strings.Repeat("x", 4000)})
			want = append(want, fmt.Sprint(i))
		}
		messages = append(messages, Message{User: "ann", Data: strings.Repeat("x", limit)}, Message{User: "ann", ID: "last"})
		proxy := &limitedProxy{limit: limit}
		outcomes := sendTogether(t, proxy, messages)
		if got := strings.Join(outcomes, " "); got != strings.Repeat("ok ", 500)+"oversize ok" || proxy.refused > refusalsMax {
			t.Errorf("limit %d: %d requests were refused, and the outcomes are %s", limit, proxy.refused, got)
		}
		if got := fmt.Sprint(proxy.ids); got != fmt.Sprint(append(want, "last")) {
			t.Errorf("limit %d: the node got %s", limit, got)
		}
	}
	f(1<<20, 1)
	f(16<<10, 6)
}

func TestResultsMustBelongToTheirMessages(t *testing.T) {
	const a, b, c = `{"line":1,"id":"a"}` + "\n", `{"line":2,"id":"b"}` + "\n", `{"line":3,"id":"c\ufffd"}`
	const refusal = `{"line":2,"code":"bad_json","error":"no"}` + "\n"
	f := func(first, want string) {
		t.Helper()
		retry := response{200, `{"line":1,"id":"b"}` + "\n" + `{"line":2,"id":"c\ufffd"}`}
		outcomes := sendTogether(t, &script{{200, first}, retry}, []Message{{ID: "a"}, {ID: "b"}, {ID: "c\ufffd"}})
		if got := strings.Join(outcomes, " "); got != want {
			t.Errorf("%s: got %s, want %s", first, got, want)
		}
	}
	f(a+b+c, "ok ok ok")
	f(a+refusal+c, "ok bad_json ok")
	f(a+`{"line":2,"id":"c\ufffd"}`, "ok mismatch mismatch")
	f(a+refusal+`{"line":3,"id":"d"}`, "ok mismatch mismatch")
	f(a+c, "ok mismatch mismatch")
	f(a+refusal+`{"done":true,"error":"the body ended early"}`, "ok ok ok") // two lines had become one
}

func TestNameThatIsNotUTF8IsRefused(t *testing.T) {
	const bad = "jos\xe9"
	for _, m := range []Message{{User: bad}, {Users: []string{"ann", bad}}, {Group: bad}, {Groups: []string{bad}}, {User: "ann", ID: bad}, {Group: "g", From: bad}} {
		if err := New([]string{"http://127.0.0.1:0"}, Options{}).Queue(t.Context(), m, nil); err == nil || !strings.Contains(err.Error(), "not UTF-8") {
			t.Errorf("%+v: %v", m, err)
		}
	}
}
