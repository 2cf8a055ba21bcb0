package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// Shard is the way to one replica set of the store. Its methods are described at those of Transport, which
// is the Shard of Config.Shard.
type Shard interface {
	Peers() ([]keeperapi.Peer, <-chan struct{})
	Store() (*nats.Conn, error)
	UpdateStore(*nats.Conn) bool
	Copies() int
	Held() bool
	Together(*nats.Conn) bool
}

// Shard returns the way to a shard; "" is the main shard.
func (t *Transport) Shard(name string) Shard {
	if name == t.shard {
		return t
	}
	return otherShard{t, name}
}

// otherShard is a shard of which this node has no replica.
type otherShard struct {
	*Transport
	name string
}

func (s otherShard) Peers() ([]keeperapi.Peer, <-chan struct{}) {
	peers, changed := s.Transport.Peers()
	return keeperapi.AllSeenFrom(peers, s.name), changed
}

func (s otherShard) Store() (*nats.Conn, error) {
	peers, _ := s.Peers()
	urls := storeURLs(peers)
	if len(urls) == 0 || s.url != "" || s.Held() {
		return nil, ErrNoStore
	}
	return s.dial(strings.Join(urls, ","))
}

func (s otherShard) UpdateStore(c *nats.Conn) bool {
	peers, _ := s.Peers()
	return followStore(c, peers)
}

func (s otherShard) Copies() int {
	peers, _ := s.Peers()
	return mostCopies(peers)
}

func (s otherShard) Held() bool {
	peers, _ := s.Peers()
	return brings(peers)
}

// clusterName keeps the replicas of different shards from forming one cluster.
func clusterName(shard string) string { return strings.TrimSuffix("pushfleet-"+shard, "-") }

// Claim records which shard the streams in Dir belong to, and refuses those of another shard.
func (s *Store) Claim(shard string) error {
	file := filepath.Join(s.Dir, "shard")
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch was := strings.TrimSpace(string(text)); {
	case was == shard:
		return nil
	case !exists(filepath.Join(s.Dir, dirAlone)) && !exists(filepath.Join(s.Dir, dirTogether)):
	case was == "":
		return fmt.Errorf("%s contains messages of the main shard: remove --shard, or use a new state directory", s.Dir)
	default:
		return fmt.Errorf("%s contains messages of the shard %s: start with --shard %[2]s, or use a new state directory", s.Dir, was)
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	return durable.WriteFile(file, []byte(shard+"\n"), 0o600)
}
