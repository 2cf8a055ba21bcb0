package timeline

import (
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/security/certstate"
)

func newLog() *Log { return NewLog(slog.New(slog.DiscardHandler)) }

func all(l *Log) History { return l.History(math.MaxInt64) }

func texts(events []Event) string {
	var out []string
	for _, e := range events {
		out = append(out, e.String())
	}
	return strings.Join(out, "|")
}

func TestHistorySurvivesTheProcess(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	first := newLog()
	first.Open(dir)
	first.Add(Event{Kind: KindDrain, Text: "one", Detail: "detail", By: "token ops"})
	first.Close()
	second := newLog()
	second.Add(Event{Kind: KindKnob, Text: "two"}) // a successor serves before it may open the file
	second.Open(dir)
	second.Close()
	third := newLog()
	third.Open(dir)
	defer third.Close()
	if h := all(third); texts(h.Events) != "one, detail (by token ops)|two" || !h.From.Equal(all(first).From) {
		t.Errorf("%+v", h)
	}
	if got := third.Last(KindDrain, KindNode); got.Text != "one" {
		t.Errorf("last: %+v", got)
	}
}

func TestFlappingEvictsOnlyItsOwnKind(t *testing.T) {
	l := newLog()
	start := time.Now()
	l.Add(Event{At: start, Kind: KindUpgrade, Text: strings.Repeat("é", textMax)})
	for i := range perKindMax + 5 {
		l.Add(Event{At: start.Add(time.Duration(i+1) * time.Second), Kind: KindLink, Text: fmt.Sprint(i)})
	}
	h := all(l)
	if len(h.Events) != perKindMax+1 || h.Events[1].Text != "5" || !h.From.Equal(start.Add(5*time.Second)) {
		t.Errorf("%d events, from %s", len(h.Events), h.From.Sub(start))
	}
	if e := h.Events[0]; e.Kind != KindUpgrade || len(e.Text) > textMax || !utf8.ValidString(e.Text) {
		t.Errorf("%+v", e)
	}
}

func TestEventsKeepTheirAgeWhenTheClockIsSet(t *testing.T) {
	l, now := newLog(), time.Now()
	l.Add(Event{At: now.Add(-time.Hour), Kind: KindDrain, Text: "old"})
	l.stepped(now, 2*time.Minute)
	if h := all(l); len(h.Events) != 2 || !h.Events[0].At.Equal(now.Add(-58*time.Minute)) || !strings.HasPrefix(h.Events[1].Text, "the clock was set forward by 2m") {
		t.Errorf("%+v", h)
	}
	if h := l.History(30 * time.Minute); len(h.Events) != 1 {
		t.Errorf("of 30 minutes: %+v", h)
	}
}

func TestUnreadableFiles(t *testing.T) {
	f := func(content string, replaced bool) {
		t.Helper()
		path := filepath.Join(t.TempDir(), FileName)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		l := newLog()
		l.Open(filepath.Dir(path))
		l.Add(Event{Kind: KindNode, Text: "started"})
		l.Close()
		data, _ := os.ReadFile(path)
		if h := all(l); texts(h.Events) != "started" || (string(data) != content) != replaced || (h.Failing == "") != replaced {
			t.Errorf("%s became %s: %+v", content, data, h)
		}
	}
	f(`{"format":1,"events":[{"te`, true)
	f(`{}`, true)
	f(`{"format":2,"events":"another layout"}`, false)
}

func TestFailedSaveIsReportedAndRetried(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		l := newLog()
		l.Open(dir)
		defer l.Close()
		l.Add(Event{Kind: KindNode, Text: "started"})
		if synctest.Wait(); all(l).Failing == "" {
			t.Error("the failure is not reported")
		}
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		<-time.After(retryEvery + time.Second)
		if _, err := os.Stat(filepath.Join(dir, FileName)); err != nil || all(l).Failing != "" {
			t.Error(err, all(l).Failing)
		}
	})
}

func FuzzFile(f *testing.F) {
	f.Add([]byte(`{"format":1,"from":"2026-01-01T00:00:00Z","events":[{"at":"2026-01-02T00:00:00Z","kind":"link","text":"x","shared":true}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		stored, err := decode(data)
		if err != nil {
			return
		}
		l := newLog()
		for _, e := range stored.Events {
			l.insert(e)
		}
		for _, e := range Merge([]Source{{History: all(l)}}) {
			if len(e.Text) > textMax {
				t.Errorf("a text of %d bytes", len(e.Text))
			}
		}
	})
}

func TestMaxAge(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{1500 * time.Millisecond: 2 * time.Second, -time.Hour: 0, math.MaxInt64: math.MaxUint32 * time.Second} {
		if got, err := ParseMaxAge(FormatMaxAge(age)); got != want || err != nil {
			t.Errorf("%s became %s, %v", age, got, err)
		}
	}
	for _, bad := range []string{"-1", "1h", "99999999999"} {
		if _, err := ParseMaxAge(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func TestElections(t *testing.T) {
	f := func(leaders, want string) { // one leader a second; - is none
		t.Helper()
		e := Elections{Group: "g", Self: "a"}
		var got []Event
		for i, leader := range strings.Fields(leaders) {
			got = append(got, e.Observe(time.Unix(int64(i), 0), strings.Trim(leader, "-"))...)
		}
		if texts(got) != want {
			t.Errorf("%s: %s", leaders, texts(got))
		}
	}
	f("- - - - - b b", "")
	f("- a a", "a now leads g")
	f("b c", "c now leads g, previously b")
	f("b - b", "")
	f("b - - c", "c now leads g, previously b; no leader for 2 s")
	f("b - - - - - b", "no leader of g is known|b now leads g, previously b; no leader for 5 s")
}

func TestCertificates(t *testing.T) {
	var c Certificates
	var got []Event
	first, second := time.Unix(0, 0), time.Unix(86400, 0)
	for _, now := range []certstate.Certificate{{Expires: first}, {Expires: first, Failing: "bad key"}, {Expires: first, Failing: "bad key"}, {Expires: second}, {Expires: second}} {
		now.Flag = "--tls-cert"
		got = append(got, c.Observe(first, []certstate.Certificate{now})...)
	}
	if texts(got) != "refused a new certificate for --tls-cert, bad key|loaded a new certificate for --tls-cert, valid until 1970-01-02 00:00 UTC" {
		t.Error(texts(got))
	}
}

func TestMergeCorrectsClocksAndJoinsSharedEvents(t *testing.T) {
	now := time.Unix(10_000, 0)
	source := func(name string, ahead time.Duration, events map[int]string) Source { // by seconds ago
		s := Source{Name: name, Sent: now.Add(-time.Second), Received: now.Add(time.Second), History: History{Now: now.Add(ahead)}}
		for ago, text := range events {
			s.History.Events = append(s.History.Events, Event{At: now.Add(ahead - time.Duration(ago)*time.Second), Text: text, Shared: text == "down"})
		}
		return s
	}
	var got []string
	for _, e := range Merge([]Source{
		source("a", 0, map[int]string{100: "drain", 60: "down", 55: "down"}),
		source("b", 2*time.Minute, map[int]string{101: "drain", 59: "down"}),
		source("c", -time.Hour, map[int]string{58: "down", 20: "down"}),
	}) {
		got = append(got, fmt.Sprint(now.Sub(e.At).Seconds(), " ", e.Text, e.Sources))
	}
	if want := []string{"101 drain[b]", "100 drain[a]", "60 down[a b c]", "55 down[a]", "20 down[c]"}; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	if s := source("d", 900*time.Millisecond, nil); s.Offset() != 0 {
		t.Errorf("a slow response counts as an offset of %s", s.Offset())
	}
}
