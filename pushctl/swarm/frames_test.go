package swarm

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/testsupport/testframes"
)

func TestServerFrames(t *testing.T) {
	testframes.Each(t, func(t *testing.T, f testframes.Frame) {
		for _, proto := range []push.Proto{push.ProtoWS, push.ProtoSSE, push.ProtoStream, push.ProtoPoll} {
			w, c := offline(proto)
			kind, numbered := f.Text("type"), f.Tail() != nil
			w.feed(0, c, []byte((&fakeConn{proto: proto}).encode(f.JSON, !numbered)))
			got := w.counts
			if got.Received+got.Control+got.Pings != 1 || (got.Received == 1) != numbered || got.Declared != int64(f.Int("count")) ||
				got.Malformed+got.Lost+got.Duplicates+got.OutOfOrder != 0 || (got.Open == 0) != (kind == "close") {
				t.Errorf("%v: the counts are %+v", proto, got)
			}
			if w.epoch != f.Text("epoch") || (c.pos == 4) != (numbered && f.Text("pos") != "") {
				t.Errorf("%v: the position is %s-%d", proto, w.epoch, c.pos)
			}
			if excused := c.flags&flagReplayGap != 0; excused != (f.Raw("after") != "") {
				t.Errorf("%v: missing messages to the user are excused: %v", proto, excused)
			}
		}
	})
}
