//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestBackupAndRestore backs up under load, destroys all three replicas and restores. Phones are away
// from before the backup until the restored store has grown. Laptops stay connected to a gateway.
// All must get every message of the backup and every later one.
func TestBackupAndRestore(t *testing.T) {
	f := startFleetOn(t, 4, func(n *node) {
		if n.id != "n4" {
			n.args = append(n.args, "--inbox", "3")
		}
	}, "--knob", "inbox.bytes_max=64MB")
	stores, gateway := f.nodes[:3], f.nodes[3]
	s := newStoredCheck(t, f, rand.New(rand.NewPCG(testlan.Seed(t), 0)))
	for i := range s.phones {
		s.phones[i].leave()
		s.laptops[i].connect(gateway, 0)
	}
	s.storeForAll(s.groups)
	s.backlog(5000)

	file := filepath.Join(t.TempDir(), "store.backup")
	confirmed := underLoad(t, gateway, func() { f.pushctl("written", "store", "backup", file) })
	checkLoadInBackup(t, file, confirmed)
	s.verify("the backup", s.laptops)

	gateway.proc.Pause() // so that it has to read the next messages from a store that lacks its users' admissions
	for _, n := range stores {
		n.proc.Kill()
		if err := os.RemoveAll(filepath.Join(n.state, "inbox")); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range stores {
		n.run()
	}
	s.storeForAll(s.groups[:1]) // into the empty store
	gateway.proc.Resume()
	f.healthy()
	s.verify("the empty store", s.laptops)
	whole, err := os.ReadFile(file)
	if err != nil || os.WriteFile(file+".cut", whole[:len(whole)/2], 0o600) != nil {
		t.Fatal("cannot truncate the backup", err)
	}
	if out, err := f.command("store", "restore", file+".cut").CombinedOutput(); err == nil || !strings.Contains(string(out), "incomplete; nothing was changed") {
		t.Fatalf("a truncated file: %v, %s", err, out)
	}
	f.pushctl("restored the backup", "store", "restore", file)
	for _, n := range stores { // the replicas apply the restore again from their raft logs
		n.proc.Kill()
	}
	for _, n := range stores {
		n.run()
	}
	f.healthy()

	s.backlog(5000)
	s.storeForAll(s.groups)
	for i, phone := range s.phones {
		phone.connect(f.nodes[i%len(f.nodes)], 0)
	}
	s.verify("the restore", slices.Concat(s.phones, s.laptops))
	for _, d := range slices.Concat(s.phones, s.laptops) {
		if d.leave(); d.gaps == 0 {
			t.Errorf("a device of %s got no gap", d.user)
		}
	}
}

// underLoad stores numbered messages, one after the other, while it calls do. It returns how many
// were confirmed before the call.
func underLoad(t *testing.T, n *node, do func()) int64 {
	ctx, cancel := context.WithTimeout(t.Context(), 2*testlan.Patience)
	var load sync.WaitGroup
	defer load.Wait()
	defer cancel()
	var confirmed atomic.Int64
	load.Go(func() {
		for ctx.Err() == nil {
			r, err := n.api.Send(ctx, pushdapi.Send{User: fmt.Sprint("load", confirmed.Load()), Class: "stored", Data: []byte("0")})
			if err == nil && r.Stored == 1 {
				confirmed.Add(1)
			} else {
				<-time.After(10 * time.Millisecond)
			}
		}
	})
	testlan.Eventually(t, "the load runs", func() bool { return confirmed.Load() >= 20 })
	before := confirmed.Load()
	do()
	t.Logf("%d messages were stored during the call", confirmed.Load()-before)
	return before
}

// checkLoadInBackup requires the messages of underLoad without a hole, and at least the confirmed ones.
func checkLoadInBackup(t *testing.T, name string, confirmed int64) {
	file, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	next := int64(0)
	_, _, err = storebackup.Read(file, func(_ *storebackup.Header, r *storebackup.Record) error {
		var n int64
		if _, err := fmt.Sscanf(r.Name, "load%d", &n); err != nil {
			return nil
		}
		if n > next {
			return fmt.Errorf("the backup has %s, but not load%d", r.Name, next)
		}
		next = max(next, n+1)
		return nil
	})
	if err != nil || next < confirmed {
		t.Errorf("the backup has %d of %d confirmed messages: %v", next, confirmed, err)
	}
}
