package streams

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

func TestReplicaInSync(t *testing.T) {
	f := func(p jetstream.PeerInfo, written uint64, want int) {
		t.Helper()
		p.Name = "b"
		s := StateOf(&jetstream.StreamInfo{Cluster: &jetstream.ClusterInfo{Leader: "a", Replicas: []*jetstream.PeerInfo{&p}}}, written)
		if s.InSync() != want || len(s.Replicas) != 2 {
			t.Errorf("%+v after %d messages: %+v", p, written, s)
		}
	}
	f(jetstream.PeerInfo{Current: true, Active: time.Second}, 0, 2)
	f(jetstream.PeerInfo{Lag: 40}, 5000, 2)
	f(jetstream.PeerInfo{Lag: 40}, 12, 1)
	f(jetstream.PeerInfo{Current: true, Active: 4 * time.Second}, 0, 1)
	f(jetstream.PeerInfo{Current: true, Offline: true}, 0, 1)
	f(jetstream.PeerInfo{}, 5000, 1) // has not joined yet
	if s := StateOf(&jetstream.StreamInfo{}, 0); s.InSync() != 1 {
		t.Errorf("a single server: %+v", s)
	}
}

func TestReplicaThatNATSCannotName(t *testing.T) {
	absent := &jetstream.PeerInfo{Name: "Server name unknown at this time (peerID: jHk2sdcY)"}
	s := StateOf(&jetstream.StreamInfo{Cluster: &jetstream.ClusterInfo{Leader: "a", Replicas: []*jetstream.PeerInfo{absent}}}, 0)
	f := func(want string, nodes ...string) {
		t.Helper()
		if got := WithNames(s, func() []string { return nodes }).Replicas[1].Node; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f("gw-8", "gw-7", "gw-8")
	f("unnamed-jHk2sdcY", "gw-7")
}
