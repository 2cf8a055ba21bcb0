package nodes

import (
	"encoding/json"
	"maps"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

func TestLeaderKnowsStoppedStoreNodesUntilTheyAreReplaced(t *testing.T) {
	var p peers
	p.lead()
	now, yes := time.Now(), func(string) bool { return true }
	wantStores := func(want map[string]string) {
		t.Helper()
		now = now.Add(time.Second)
		p.look(map[string]bool{"gateway": true}, yes, yes, now)
		frame, _ := p.told.Get()
		var f keeperapi.KeeperFrame
		if err := json.Unmarshal(*frame, &f); err != nil || !maps.Equal(f.Peers.Stores, want) {
			t.Fatalf("the frame is %s, %v; want the stores %v", *frame, err, want)
		}
	}
	p.met(&keeperapi.Peer{}, "gateway", "1", "secret")
	p.learnStores(map[string]string{"foreign": ""}, "the secret of another fleet")
	p.learnStores(map[string]string{"gateway": ""}, "secret") // it has said that it has no replica
	wantStores(nil)

	p.learnStores(map[string]string{"stopped": "eu"}, "secret")
	if frame, _ := p.told.Get(); frame != nil {
		t.Fatalf("the node would get the outdated frame %s", *frame)
	}
	wantStores(map[string]string{"stopped": "eu"})

	p.met(&keeperapi.Peer{Inbox: 1}, "main", "1", "")
	p.met(&keeperapi.Peer{Inbox: 3, Shard: "eu"}, "a", "1", "")
	p.met(&keeperapi.Peer{Inbox: 3, Shard: "eu"}, "b", "1", "")
	wantStores(map[string]string{"main": "", "a": "eu", "b": "eu", "stopped": "eu"})
	p.met(&keeperapi.Peer{Inbox: 3, Shard: "eu"}, "replacement", "1", "")
	wantStores(map[string]string{"main": "", "a": "eu", "b": "eu", "replacement": "eu"})
}
