package wire

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func FuzzParseReport(f *testing.F) {
	f.Add(`{"stage":"token","reason":"timeout","waited_ms":10500,"client":"Mozilla/5.0 Chrome/140.0","id":"1","token":"t"}`)
	f.Add(`{"stage":"handler","reason":"error","waited_ms":-1,"client":"` + strings.Repeat("x", 500) + `\u001b"}`)
	f.Add(`{"stage":"other","reason":"error"}`)
	f.Add(`[]`)
	f.Fuzz(func(t *testing.T, text string) {
		r, _, err := ParseReport([]byte(text))
		bounded := slices.Contains(pushdapi.ReportStages(), r.Stage) && slices.Contains(pushdapi.ReportReasons(), r.Reason) &&
			len(r.Client) <= clientMax && len(r.ID) <= reportIDMax && r.WaitedMS >= 0 && r.WaitedMS <= waitedMax.Milliseconds()
		if err == nil && !bounded {
			t.Errorf("got %+v", r)
		}
	})
}

func TestReportWaitsForItsBody(t *testing.T) {
	const head, body = "POST /connect?report=1 HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", `{"stage":"token"}`
	whole := fmt.Sprintf(head, len(body)) + body
	for cut := range len(whole) {
		if r, n, err := ParseRequest([]byte(whole[:cut])); r != nil || n != 0 || err != nil {
			t.Fatalf("after %d bytes: %+v, %d, %v", cut, r, n, err)
		}
	}
	if r, n, err := ParseRequest([]byte(whole)); err != nil || n != len(whole) || string(r.Report) != body {
		t.Errorf("got %+v, %d, %v", r, n, err)
	}
	if r, _, err := ParseRequest(fmt.Appendf(nil, head, ReportMax+1)); err != nil || !r.IsReport || r.Report != nil {
		t.Errorf("with a long body: %+v, %v", r, err)
	}
}
