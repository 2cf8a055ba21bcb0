package why

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestOutsideVerdicts(t *testing.T) {
	type socket = pushdapi.WatchedSocket
	f := func(o Outside, kind Kind, cause, sentence string) {
		t.Helper()
		o.OverSeconds = 5
		if v := o.Judge(); v.Kind != kind || v.Cause != cause || !strings.Contains(v.Sentence, sentence) {
			t.Errorf("%+v:\n%s/%s: %s\nwant %s/%s: %s", o, v.Kind, v.Cause, v.Sentence, kind, cause, sentence)
		}
	}
	flowing := socket{Busy: 0.1, Segments: 500, AckedBytes: 500_000}
	closed := socket{Busy: 1, RwndLimited: 1, Unsent: 1}
	lossy := socket{Busy: 0.8, Segments: 500, Resent: 50, AckedBytes: 400_000}

	f(Outside{}, Healthy, "", "cannot show whether the server had something to send")
	f(Outside{Socket: flowing}, Healthy, "", "acknowledged 500 KB")
	f(Outside{Socket: socket{Segments: 10, Resent: 1, AckedBytes: 9}}, Healthy, "", "shows no delay")
	f(Outside{Socket: socket{Segments: 500, Resent: 50, Needless: 50, AckedBytes: 9}}, Healthy, "", "shows no delay")
	f(Outside{Socket: flowing, UnreadSeconds: 0.5, UnacceptedSeconds: 0.25}, Healthy, "", "shows no delay")

	f(Outside{Socket: closed, StalledSeconds: 48, QueuedBytes: 3e6}, Client, Stalled, "nothing for 48 s")
	f(Outside{Socket: socket{Busy: 1, RwndLimited: 0.9, AckedBytes: 9000}, StalledSeconds: 0.5}, Client, Slow, "full for 90 %")
	// A full receiver drops segments, and a server that is blocked on it does not read.
	f(Outside{Socket: socket{Busy: 1, RwndLimited: 1, Segments: 9, Resent: 8}, StalledSeconds: 5}, Client, Stalled, "stopped reading")
	f(Outside{Socket: closed, StalledSeconds: 5, UnreadSeconds: 5}, Client, Stalled, "stopped reading")

	f(Outside{Socket: lossy}, Network, Loss, "50 of 500 segments")
	f(Outside{Socket: socket{Busy: 1, SilentMax: 4}}, Network, Silent, "acknowledged nothing for 4 s")
	f(Outside{Socket: socket{Busy: 1, Unsent: 1, UnsentMax: 1e6, Segments: 500}}, Network, Full, "is congested")

	f(Outside{StoppedSeconds: 5}, Server, Stopped, "is stopped")
	f(Outside{StoppedSeconds: 5, UnreadSeconds: 5, UnacceptedSeconds: 5}, Server, Stopped, "is stopped")
	f(Outside{Socket: closed, StalledSeconds: 5, StoppedSeconds: 5}, Server, Stopped, "is stopped")
	f(Outside{UnacceptedSeconds: 5, UnreadSeconds: 5}, Server, NotAccepting, "accept queue for 5 s")
	f(Outside{Socket: flowing, UnreadSeconds: 3}, Server, NotReading, "waited in the socket for 3 s")
	f(Outside{Socket: socket{Busy: 1, SndbufLimited: 0.9}}, Server, Buffer, "send buffer is too small")

	f(Outside{Socket: socket{Busy: 1, RwndLimited: 0.42, Segments: 500, Resent: 50}}, Unsure, "", "whether the network or the client")
}

func TestHeldByDoesNotAllocate(t *testing.T) {
	testsize.SkipUnderRace(t)
	o := Outside{OverSeconds: 5, Socket: pushdapi.WatchedSocket{RwndLimited: 1}}
	if n := testing.AllocsPerRun(10, func() { o.HeldBy() }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestOutsideServerVerdicts(t *testing.T) {
	f := func(s OutsideServer, want Reason, sentence string) {
		t.Helper()
		if got, text := s.Judge(); got != want || !strings.Contains(text, sentence) {
			t.Errorf("%+v:\n%v: %s\nwant %v: %s", s, got, text, want, sentence)
		}
	}
	healthy, stalled, loss, stopped := Reason{Kind: Healthy}, Reason{Client, Stalled}, Reason{Network, Loss}, Reason{Server, Stopped}
	f(OutsideServer{Processes: 1}, healthy, "no connections")
	f(OutsideServer{Processes: 1, Stopped: 1}, stopped, "The server is stopped")
	f(OutsideServer{Processes: 3, Stopped: 1, Connections: 9}, healthy, "9 connections")
	f(OutsideServer{Processes: 1, Connections: 900, Held: []Group{{stalled, 1}, {loss, 40}}}, loss,
		"41 of 900 connections; 40 by packet loss, 1 by a client that has stopped reading")
	f(OutsideServer{Processes: 3, Stopped: 1, Connections: 900, Held: []Group{{loss, 40}, {stopped, 2}}}, stopped, "2 by a stopped server process")
	f(OutsideServer{Processes: 1, Connections: 900, Segments: 1000, Lost: 50}, loss, "spread over many")
	f(OutsideServer{Processes: 1, Connections: 900, Segments: 100_000, Lost: 50}, healthy, "show no delay")
	f(OutsideServer{Processes: 1, Connections: 900, Segments: 20, Lost: 5}, healthy, "show no delay")
}
