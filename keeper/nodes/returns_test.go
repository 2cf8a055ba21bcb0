package nodes

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestNodeLearnsThatItWasDropped(t *testing.T) {
	f := func(what string, alive map[string]bool, want bool) {
		t.Helper()
		var p Peers
		p.Lead()
		for _, id := range []string{"a", "b"} {
			p.meet(&keeperapi.Peer{}, id, "epoch", "secret")
		}
		for i, alive := range []map[string]bool{{"a": true, "b": true}, alive, alive} {
			p.Sweep(alive, func(string) bool { return false }, time.Now().Add(time.Duration(1+i)*time.Minute))
		}
		p.meet(&keeperapi.Peer{}, "b", "epoch", "secret")
		p.meet(&keeperapi.Peer{Linked: true}, "b", "epoch", "")
		if got := p.all["b"].Returned != 0; got != want {
			t.Errorf("%s: returned %t, want %t", what, got, want)
		}
	}
	f("within its lease", map[string]bool{"a": true, "b": false}, false)
	f("while another node ran", map[string]bool{"a": true}, true)
	f("together with all nodes", nil, false)
}

func TestDroppedNodeLearnsOfAStart(t *testing.T) {
	f := func(what, id, epoch, secret string, want bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			var p Peers
			p.Lead()
			look := func(alive map[string]bool) { p.Sweep(alive, func(string) bool { return false }, time.Now()) }
			p.meet(&keeperapi.Peer{}, "a", "1", "secret")
			p.meet(&keeperapi.Peer{}, "b", "1", "secret")
			for _, alive := range []map[string]bool{{"a": true, "b": true}, nil, nil} {
				time.Sleep(time.Minute)
				look(alive)
			}
			p.meet(&keeperapi.Peer{}, id, epoch, secret)
			look(map[string]bool{id: true})
			p.meet(&keeperapi.Peer{}, "b", "1", "secret")
			returned, started := p.all["b"].Returned != 0, p.returns.lastStart != 0
			if returned != want || started != want {
				t.Errorf("%s: returned %t and started %t, want %t", what, returned, started, want)
			}
		})
	}
	f("a restart", "a", "2", "secret", true)
	f("a new node", "c", "1", "", true)
	f("a return of the same run", "a", "1", "secret", false)
	f("a node from the previous leader", "c", "1", "secret", false)
}
