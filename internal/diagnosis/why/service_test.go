package why

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestVerdictFollowsTheMeasureOfService(t *testing.T) {
	f := func(wait float64, harm pushdapi.Harm, kind Kind, cause string, words ...string) {
		t.Helper()
		v := Judge(seen(func(w *pushdapi.Watched) { w.WaitSeconds, w.Conn.Harms = wait, []pushdapi.Harm{harm} }))
		if v.Kind != kind || v.Cause != cause || v.AgeSeconds != wait {
			t.Errorf("got %s %s with the age %v: %s", v.Kind, v.Cause, v.AgeSeconds, v.Sentence)
		}
		for _, word := range words {
			if !strings.Contains(v.Sentence, word) {
				t.Errorf("no %q in %q", word, v.Sentence)
			}
		}
	}
	refused := pushdapi.Harm{Kind: pushdapi.RequestSubscribe, Reason: "forbidden", Group: "room:7", Seconds: 30}
	f(16, pushdapi.Harm{Kind: pushdapi.RequestDelay, Reason: pushdapi.DelayPaced}, Node, Paced, "arrive 16 s late", "broadcast.rate_max")
	f(0, refused, Refused, "forbidden", `"room:7"`, "30 s ago", "token")
	f(3, refused, Unsure, "", "late", `"room:7"`)
	f(0, pushdapi.Harm{Kind: pushdapi.RequestResume, Reason: "replay.ttl", Seconds: 4}, Lost, "replay.ttl", "gap")
	f(0, pushdapi.Harm{Kind: pushdapi.RequestDeliver, Reason: "overflow", Seconds: 8}, Lost, "overflow", "drop")
	f(0, pushdapi.Harm{Kind: pushdapi.RequestDelay, Reason: pushdapi.DelayQueue, Seconds: 8}, Healthy, "", "not delayed")
	f(0, pushdapi.Harm{Kind: pushdapi.RequestUnacked, Reason: "timeout", Seconds: 12}, Client, Unacked, "not acknowledged", "12 s")
	f(0, pushdapi.Harm{Kind: pushdapi.RequestUnhandled, Reason: "timeout"}, Client, Handler, "handler is slow")
	f(0, pushdapi.Harm{Kind: pushdapi.ReportedHandler, Reason: "error"}, Client, Handler, "handler fails")
	f(0, pushdapi.Harm{Kind: pushdapi.RequestReconnect, Reason: pushdapi.ReconnectNewClient}, Client, Reconnects, "new clients")
	f(9, pushdapi.Harm{Kind: pushdapi.RequestReconnect, Reason: pushdapi.ReconnectWaited}, Network, Reconnects, "9 s late", "trying to connect")
	f(10, pushdapi.Harm{Kind: pushdapi.RequestDelay, Reason: pushdapi.DelayTransit}, Fleet, pushdapi.StageLink, "10 s late", "late back end")
}

func TestOpenIncidentExplainsWhatTheWatchCannot(t *testing.T) {
	e := seen(func(w *pushdapi.Watched) { w.WaitSeconds = 10 })
	e.Incident = &pushdapi.Incident{Message: "about 30 of 90 users read over 1 s late", Evidence: "a proxy lags"}
	if v := Judge(e); !strings.Contains(v.Sentence, "likely cause: a proxy lags") || v.Try[0].Command != "pushctl status" {
		t.Errorf("got %+v", v)
	}
}

func TestNodeIsNotBlamedForFarMoreThanItsDelay(t *testing.T) {
	judge := func(wait float64) Kind {
		return Judge(seen(func(w *pushdapi.Watched) {
			w.WaitSeconds, w.Loop.LateMean, w.Loop.Late.P99, w.Process.CPUSeconds, w.Process.RunQueueSeconds = wait, 0.1, 0.2, 0.1, 4.7
		})).Kind
	}
	if near, far := judge(1), judge(9); near != Node || far != Unsure {
		t.Errorf("got %s and %s", near, far)
	}
}

func TestSilentDeviceIsNotHealthy(t *testing.T) {
	w := &pushdapi.Watched{Conn: pushdapi.Conn{ConnRow: pushdapi.ConnRow{SilentSeconds: 41}, TimeoutSeconds: 34}}
	if v := Judge(Evidence{Seen: w}); v.Cause != Silent || !strings.Contains(v.Sentence, "silent for 41 s") || !strings.Contains(v.Sentence, "in about 34 s") {
		t.Errorf("got %+v", v)
	}
}
