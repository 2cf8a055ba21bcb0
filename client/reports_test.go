package client

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestFailedAttemptsAreReported(t *testing.T) {
	f := func(o Options, status int, body, want string) {
		t.Helper()
		inWorld(t, o, func(w *world) {
			w.mu.Lock()
			w.refuse = func() (int, string) { return status, body }
			w.mu.Unlock()
			time.Sleep(10 * time.Minute)
			w.mu.Lock()
			defer w.mu.Unlock()
			if want == "" && w.reports != nil || want != "" && (len(w.reports) < 5 || len(w.reports) > 10 || !strings.HasPrefix(w.reports[1], want)) {
				t.Errorf("got %q, want about 8 of %q", w.reports, want)
			}
			if all := strings.Join(w.reports, ""); strings.Contains(all, "secret") || o.ReportURL != "" && strings.Contains(all, `"token":`) {
				t.Errorf("the reports reveal too much: %s", all)
			}
		})
	}
	token := func(context.Context) (string, error) { return "t", nil }
	failing := func(context.Context) (string, error) { return "", errors.New("secret") }
	hanging := func(ctx context.Context) (string, error) { <-ctx.Done(); return "", ctx.Err() }
	const site = "https://shop.example/report"
	f(Options{Token: token}, http.StatusForbidden, "", `https://push.example/connect?report=1 {"stage":"connect","reason":"proxy"`)
	f(Options{Token: token, ReportURL: site}, http.StatusForbidden, "", site+` {"stage":"connect","reason":"proxy"`)
	f(Options{Token: failing, ReportURL: site}, 0, "", site+` {"stage":"token","reason":"error"`)
	f(Options{Token: hanging, ReportURL: site}, 0, "", site+` {"stage":"token","reason":"timeout"`)
}

func TestRefusalsOfANodeAreNotReported(t *testing.T) {
	c := New("", Options{})
	c.reportAttempt(t.Context(), nil, deferral{&CloseError{Code: 4112}, time.Second}, time.Minute)
	if c.reporter.next != nil {
		t.Error("the refusal was reported")
	}
}

func TestFailingHandlerIsReportedBeforeRunEnds(t *testing.T) {
	inWorld(t, Options{OnMessage: func(context.Context, Message) error { return errors.New("secret") }}, func(w *world) {
		w.lines[0].hello("")
		w.lines[0].say(`{"data":1}`)
		if sent := strings.Join(w.lines[0].commands(), ""); !strings.Contains(sent, `"stage":"handler","reason":"error"`) || strings.Contains(sent, "secret") {
			t.Errorf("sent %s", sent)
		}
	})
}

func TestMissingSubscriptionTokenIsReported(t *testing.T) {
	inWorld(t, Options{OnError: func(error) {}}, func(w *world) {
		l := w.line()
		l.hello("")
		w.Subscribe("room", SubscriptionOptions{Token: func(context.Context) (string, error) { return "", errors.New("secret") }})
		time.Sleep(19 * time.Second)
		if sent := strings.Join(l.commands(), ""); strings.Count(sent, `"stage":"subscribe"`) != 1 || strings.Contains(sent, "secret") {
			t.Errorf("sent %s", sent)
		}
	})
}
