package follow

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

func openPeers(file string) (*Peers, *view.View) {
	v := view.New(view.Config{Self: "gw-1", Now: func() time.Duration { return time.Duration(time.Now().UnixNano()) },
		Silence: func() time.Duration { return time.Second }})
	return NewPeers(file, keeperapi.Peer{ID: "gw-1"}, func(fn func(*view.View)) { fn(v) }, slog.New(slog.DiscardHandler)), v
}

func TestDroppedPeerIsKeptOverRestarts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "fleet.json")
	p, v := openPeers(file)
	f := func(want int) {
		t.Helper()
		p, v = openPeers(file)
		if len(v.Dropped()) != want || len(v.Nodes()) > 0 {
			t.Errorf("dropped %v, nodes %v; want %d and none", v.Dropped(), v.Nodes(), want)
		}
	}
	p.Take(keeperapi.Peers{List: []keeperapi.Peer{{ID: "gw-2", Address: "b:1"}}})
	p.Take(keeperapi.Peers{})
	f(1)
	v.SetRefused("gw-2", true)
	p.Sweep()
	f(0)
}

func TestPeersAreKeptOverRestarts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "fleet.json")
	open := func() *Peers {
		p, _ := openPeers(file)
		return p
	}
	peers := func(text string) (p keeperapi.Peers) {
		for id := range strings.FieldsSeq(text) {
			name, address, _ := strings.Cut(id, "@")
			p.List = append(p.List, keeperapi.Peer{ID: name, Address: address})
		}
		p.Secret = "s"
		return p
	}
	p := open()
	f := func(now string, partial bool, want string) {
		t.Helper()
		told := peers(now)
		told.Partial = partial
		_, changed := p.Others()
		p.Take(told)
		for range 2 {
			got, _ := p.Others()
			var have []string
			for _, n := range got.List {
				have = append(have, n.ID+"@"+n.Address)
			}
			if strings.Join(have, " ") != want || got.Secret != "s" {
				t.Errorf("after %q: %q of %q, want %q", now, have, got.Secret, want)
			}
			select {
			case <-changed:
			default:
				t.Errorf("%q wakes nobody", now)
			}
			p = open()
		}
	}
	f("gw-2@b:1 gw-1@a:1", false, "gw-2@b:1")
	f("gw-1@a:1 gw-3@c:1", true, "gw-2@b:1 gw-3@c:1")
	f("gw-2@b:2 gw-1@a:1", true, "gw-2@b:2 gw-3@c:1")
	f("gw-1@a:1 gw-3@c:1", false, "gw-3@c:1")
	if i, err := os.Stat(file); err != nil || i.Mode() != fs.FileMode(0o600) {
		t.Errorf("the secret lies there as %v, %v", i.Mode(), err)
	}
	p.moveTo("a:2", "")
	if me, secret := p.Known(); me.Address != "a:2" || secret != "s" {
		t.Errorf("keepers are told %+v, %q", me, secret)
	}
	p = open()
	if at, _ := p.Last(); at != "a:2" {
		t.Errorf("after a restart it was at %q", at)
	}
}

func TestDroppedPeerReturnsWhenItIsHeardFrom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, v := openPeers(filepath.Join(t.TempDir(), "fleet.json"))
		drop := func() {
			p.Take(keeperapi.Peers{List: []keeperapi.Peer{{ID: "gw-2", Key: "k"}}})
			p.Take(keeperapi.Peers{})
		}
		f := func(what string, answers bool, want ...keeperapi.Peer) {
			t.Helper()
			<-time.After(10 * time.Second)
			if answers {
				v.Heard("gw-2")
			}
			p.Sweep()
			if got, _ := p.Others(); !slices.Equal(got.List, want) {
				t.Errorf("%s: %+v, want %+v", what, got.List, want)
			}
		}
		drop()
		f("silent", false)
		f("heard from", true, keeperapi.Peer{ID: "gw-2"})
		f("silent again", false)
		p.Take(keeperapi.Peers{Removed: []string{"gw-2"}})
		p.Take(keeperapi.Peers{})
		f("removed by an operator", true)
		drop()
		<-time.After(2 * view.DroppedMax)
		f("dropped long ago", true)
	})
}
