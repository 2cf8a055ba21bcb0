//go:build integration

package store

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestVersionsOfMembers: a command is new to the cluster only when every member
// reads it, and from then on who reads less is not let in.
func TestVersionsOfMembers(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 2, newPipeNet())
	read := func(id string, version int) {
		c.machines[id].mu.Lock()
		defer c.machines[id].mu.Unlock()
		c.machines[id].read = version
	}
	read("k1", 2)
	ask := func(version int) error {
		err := c.leader().Readable(t.Context(), version)
		for errors.As(err, new(ErrNotLeader)) {
			err = c.leader().Readable(t.Context(), version)
		}
		return err
	}
	if err := ask(1); err != nil {
		t.Errorf("what all releases read is refused: %v", err)
	}
	if err := ask(2); !errors.Is(err, ErrOldMember) || !strings.Contains(err.Error(), "k2 runs an older release") {
		t.Errorf("with k2 of the release before: %v", err)
	}
	read("k2", 3)
	if err := ask(2); err != nil {
		t.Errorf("all members are new: %v", err)
	}
	if err := ask(3); !errors.Is(err, ErrOldMember) {
		t.Errorf("above the lowest: %v", err)
	}
	l := c.leader()
	machine := c.machines[l.cfg.ID]
	machine.mu.Lock()
	machine.written = 2
	machine.mu.Unlock()
	if err := l.letIn(t.Context(), call{ID: "k3", Address: "k3:1", Fresh: true}); err == nil || !strings.Contains(err.Error(), "supports only up to version 1") {
		t.Errorf("a member of the release before: %v", err)
	}
	if err := l.letIn(t.Context(), call{ID: "k3", Address: "k3:1", Fresh: true, Reads: 2}); err != nil {
		t.Errorf("a member that reads all: %v", err)
	}
	look := look{now: time.Unix(1, 0), self: "a", written: 2, members: []seen{{"b", true, &reply{ID: "b", LeaderID: "a"}}}}
	if known, _ := next(nil, look); known["b"].OK {
		t.Errorf("a member that cannot read the log passes for healthy: %+v", known["b"])
	}
}

// TestStartNamesTheSnapshotsFault: not only the log says why a member does not
// start from its directory.
func TestStartNamesTheSnapshotsFault(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 1, newPipeNet())
	c.write("bad")
	if err := c.leader().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.kill("k1")
	s, err := Open(c.configOf("k1"))
	if err == nil {
		s.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "bad snapshot") {
		t.Errorf("started from a snapshot that cannot be read: %v", err)
	}
}
