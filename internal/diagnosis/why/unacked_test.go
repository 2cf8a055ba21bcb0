package why

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestDelayOutsideTheQueue(t *testing.T) {
	f := func(socket pushdapi.WatchedSocket, lastAck float64, cause, text string) {
		t.Helper()
		w := &pushdapi.Watched{OverSeconds: 0.5, Offered: 1, Delivered: 1, Socket: &socket}
		w.Conn.UnackedBytes, w.Conn.UnackedSeconds = 9000, 19
		w.Conn.TCP = &pushdapi.TCP{UnackedSegments: 9, LastAckAgo: lastAck}
		if v := Judge(Evidence{Seen: w}); v.Cause != cause || !strings.Contains(v.Sentence, text) {
			t.Errorf("%s: %s; want %s", v.Cause, v.Sentence, cause)
		}
	}
	f(pushdapi.WatchedSocket{Busy: 1, AckedBytes: 400}, 0.2, Full, "unacknowledged for 19")
	f(pushdapi.WatchedSocket{Busy: 1}, 30, Silent, "nothing for 19")
	f(pushdapi.WatchedSocket{Busy: 1, RwndLimited: 1}, 10, Stalled, "stopped reading")
}

func TestLossOnAQuietConnection(t *testing.T) {
	f := func(resent uint32, tcp pushdapi.TCP, cause string) {
		t.Helper()
		w := &pushdapi.Watched{OverSeconds: 5, Offered: 5, Delivered: 5, Socket: &pushdapi.WatchedSocket{Segments: 5 + resent, Resent: resent, AckedBytes: 500, SilentMax: 1}}
		w.Conn.TCP = &tcp
		if v := Judge(Evidence{Seen: w}); v.Cause != cause {
			t.Errorf("%s: %s; want %q", v.Cause, v.Sentence, cause)
		}
	}
	f(1, pushdapi.TCP{}, "")
	f(2, pushdapi.TCP{}, Loss)
	f(0, pushdapi.TCP{RecentSegments: 25, RecentLost: 3}, Loss)
}
