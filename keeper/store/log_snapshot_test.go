package store

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

type emptyFSM struct{ raft.FSM }

func (emptyFSM) Apply(*raft.Log) any         { return nil }
func (emptyFSM) Restore(io.ReadCloser) error { return nil }

// The test plays a leader that has missed the answer to its first entry after a snapshot.
func TestEntryAfterASnapshotCanBeRepeated(t *testing.T) {
	c := Config{Dir: t.TempDir()}.withDefaults()
	snaps := raft.NewInmemSnapshotStore()
	log, err := openLog(c.Dir, c, snaps)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	_, leader := raft.NewInmemTransportWithTimeout("leader", time.Minute)
	at, transport := raft.NewInmemTransport("follower")
	leader.Connect(at, transport)
	config := raft.DefaultConfig()
	config.LocalID, config.Logger = "follower", hclogger(c.Log)
	follower, err := raft.NewRaft(config, emptyFSM{}, log, log, snaps, transport)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = follower.Shutdown().Error() }()

	head := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}
	members := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "leader", Address: "leader"}}})
	var installed raft.InstallSnapshotResponse
	err = leader.InstallSnapshot("follower", at, &raft.InstallSnapshotRequest{RPCHeader: head, SnapshotVersion: raft.SnapshotVersionMax, Term: 2,
		LastLogIndex: 24, LastLogTerm: 2, Configuration: members, ConfigurationIndex: 1}, &installed, strings.NewReader(""))
	if err != nil || !installed.Success {
		t.Fatal(installed, err)
	}
	f := func(what string, previous, term uint64, want bool) {
		t.Helper()
		var got raft.AppendEntriesResponse
		err := leader.AppendEntries("follower", at, &raft.AppendEntriesRequest{RPCHeader: head, Term: 2, PrevLogEntry: previous, PrevLogTerm: term,
			Entries: []*raft.Log{{Index: previous + 1, Term: 2}}}, &got)
		if err != nil || got.Success != want {
			t.Errorf("%s: success %t, %v", what, got.Success, err)
		}
	}
	f("the first entry", 24, 2, true)
	f("the same again", 24, 2, true)
	f("after an entry of another term", 24, 1, false)
	f("after an entry before the snapshot", 23, 2, false)
	f("the next entry", 25, 2, true)
}
