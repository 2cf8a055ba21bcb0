package inbox

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testmachine"
	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
)

// newReplicas starts a store with a replica for each disk size. The server's clients connect to the first replica.
func newReplicas(t *testing.T, disks ...int64) (s *server, replicas []*engine.Engine, dirs []string) {
	s = &server{t: t}
	s.client = s.open(engine.Config{Node: "client", Secret: secret})
	var peers []keeperapi.Peer
	for _, id := range []string{"a", "b", "c"} {
		peers = append(peers, keeperapi.Peer{ID: id, Inbox: 3, Copies: testmachine.Address(t)})
	}
	for i, p := range peers {
		dirs = append(dirs, t.TempDir())
		e := s.open(engine.Config{Node: p.ID, Listen: "127.0.0.1:0", Secret: secret, Peers: slices.Concat(peers[:i:i], peers[i+1:]),
			Store: &engine.Store{Dir: dirs[i], Max: disks[i], Copies: p.Copies, Sync: time.Second}})
		t.Cleanup(func() { s.close(e) })
		replicas = append(replicas, e)
	}
	t.Cleanup(func() { s.close(s.client) })
	s.at = replicas[0].Addr()
	return s, replicas, dirs
}

// waitForLimits waits until the replicas in dirs have all saved these limits of the message stream.
func (x *box) waitForLimits(dirs []string, messages, bytes int64) {
	x.t.Helper()
	for _, dir := range dirs {
		x.wait("the limits in "+dir, func() bool {
			var c jetstream.StreamConfig
			text, err := os.ReadFile(filepath.Join(dir, "together", "jetstream", "$G", "streams", streamMessages, "meta.inf"))
			return err == nil && json.Unmarshal(text, &c) == nil && c.MaxMsgsPerSubject == messages+1 && c.MaxBytes == bytes
		})
	}
}

func TestReplicaWithSmallDiskSharesTheLimits(t *testing.T) {
	t.Parallel()
	s, replicas, dirs := newReplicas(t, 8<<30, 8<<30, 360<<20)
	three := func(c *Config) { c.Replicas = 3 }
	x := openWith(t, s, three, "inbox.bytes_max", "4GiB", "inbox.messages_max", "100")
	x.waitForLimits(dirs, 100, 256<<20)
	x.Close()
	if got := replicas[2].Figures().StoreMax; got != 360<<20 {
		t.Errorf("the small replica reports a limit of %d bytes", got)
	}

	x = openWith(t, s, three, "inbox.bytes_max", "4GiB", "inbox.messages_max", "2000")
	x.waitForLimits(dirs, 2000, 256<<20)
	x.Close()

	s.close(replicas[2])
	x = openWith(t, s, three, "inbox.bytes_max", "4GiB", "inbox.messages_max", "3000")
	x.waitForLimits(dirs[:2], 3000, 256<<20)
}

// A node of release 0.2.0 requests a size without asking for the replicas' capacity.
func TestReplicaAppliesLimitsBeyondItsDisk(t *testing.T) {
	t.Parallel()
	s, _, dirs := newReplicas(t, 8<<30, 8<<30, 360<<20)
	x := openWith(t, s, func(c *Config) {
		c.Replicas, c.Authority = 3, func(string) Authority { return MayNotChange }
	}, "inbox.bytes_max", "128MiB")
	old, err := x.find(t.Context(), streamMessages)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := x.configureMessages(t.Context(), old, retention{messages: 2000, age: time.Hour, bytes: 4 << 30}); err != nil {
		t.Fatal(err)
	}
	x.waitForLimits(dirs, 2000, 4<<30)
}
