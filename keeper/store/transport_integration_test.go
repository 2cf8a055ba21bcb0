//go:build integration

package store

import (
	"testing"
)

// TestTermChangesInOnePlace: a leader that is just writing entries learns of a
// later term when it is done, not beside that (hashicorp/raft#695).
func TestTermChangesInOnePlace(t *testing.T) {
	t.Parallel()
	disks := map[string]*powerFS{}
	c := newCluster3(t, newPipeNet(), steady, func(cfg *Config) {
		disks[cfg.ID] = newPowerFS(1)
		disks[cfg.ID].restart(0)
		cfg.files = disks[cfg.ID]
	})
	c.write("a")
	c.agree("a")
	l := c.leader()
	var other *Store
	for _, m := range c.members {
		if m != l {
			other = m
		}
	}
	term := l.raft.CurrentTerm()
	begun, release := disks[l.cfg.ID].holdSync()
	written := make(chan error, 1)
	go func() { _, _, err := l.Apply(t.Context(), []byte("b")); written <- err }()
	<-begun
	answered := make(chan bool, 1)
	go func() {
		answered <- other.sendHeartbeat(Member{ID: l.cfg.ID, Address: l.link.advertise}, term+1)
	}()
	eventually(t, "heartbeat", func() bool { return len(l.calls.calls) > 0 || len(answered) > 0 })
	if now := l.raft.CurrentTerm(); now != term || len(answered) > 0 {
		t.Errorf("the term went from %d to %d while an entry was written", term, now)
	}
	release()
	if !<-answered {
		t.Error("the heartbeat was refused")
	}
	<-written // or not: it has lost the leadership
	c.write("c")
}
