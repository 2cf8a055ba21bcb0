package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
)

// replica feeds raft's log to the machine. raft calls it from one goroutine.
type replica struct {
	machine Machine
	applied signal.Signal[uint64] // index of the last command
	config  atomic.Uint64         // index of the last configuration
	members func(raft.Configuration)
	refused error // of the last Restore; raft only logs it
}

var (
	_ raft.BatchingFSM        = (*replica)(nil)
	_ raft.ConfigurationStore = (*replica)(nil)
)

func newReplica(m Machine) *replica {
	return &replica{machine: m, members: func(raft.Configuration) {}}
}

// outcome is what the leader hands back to the caller of Apply.
type outcome struct{ result []byte }

// Apply is used in recovery only; a running raft calls ApplyBatch.
func (r *replica) Apply(l *raft.Log) any {
	return r.ApplyBatch([]*raft.Log{l})[0]
}

// ApplyBatch executes commands and wakes watchers once for all of them.
func (r *replica) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	index, _ := r.applied.Get()
	for i, l := range logs {
		switch l.Type {
		case raft.LogCommand:
			out[i] = outcome{r.machine.Apply(l.Index, l.Data)}
			index = l.Index
		case raft.LogConfiguration:
			r.StoreConfiguration(l.Index, raft.DecodeConfiguration(l.Data))
		}
	}
	r.applied.Set(index)
	return out
}

// StoreConfiguration notes one that is committed.
func (r *replica) StoreConfiguration(index uint64, c raft.Configuration) {
	r.config.Store(index)
	r.members(c)
}

// Replay gives a machine what this member's disk holds: the newest snapshot and
// all commands behind it, of which the last ones may not be committed.
func (s *Store) Replay(m Machine) error {
	r := newReplica(m)
	snaps, err := s.disk.snaps.List()
	if err != nil {
		return fmt.Errorf("snapshots: %w", err)
	}
	next := uint64(1)
	if len(snaps) > 0 {
		_, file, err := s.disk.snaps.Open(snaps[0].ID)
		if err == nil {
			err = r.restore(file)
		}
		if err != nil {
			return err
		}
		next = snaps[0].Index + 1
	}
	for last := s.raft.LastIndex(); next <= last; next++ {
		var l raft.Log
		if err := s.disk.logs.GetLog(next, &l); err != nil {
			return fmt.Errorf("log entry %d: %w", next, err)
		}
		r.Apply(&l)
	}
	return nil
}

// The snapshot is a head and what the machine wrote. The head holds the index
// of the last command in it, which raft does not hand to Restore. raft keeps a
// checksum over all of it.
const (
	snapshotMagic = "pfkeep\x00\x01" // the last byte is the version
	snapshotHead  = len(snapshotMagic) + 8
	snapshotMax   = 1 << 30 // bytes; a larger one is taken for damage
)

// Snapshot asks the machine for its state.
func (r *replica) Snapshot() (raft.FSMSnapshot, error) {
	index, _ := r.applied.Get()
	return &snapshot{binary.LittleEndian.AppendUint64([]byte(snapshotMagic), index), r.machine.Snapshot()}, nil
}

// Restore replaces the machine's state.
func (r *replica) Restore(from io.ReadCloser) error {
	r.refused = r.restore(from)
	return r.refused
}

func (r *replica) restore(from io.ReadCloser) error {
	defer from.Close()
	data, err := io.ReadAll(io.LimitReader(from, snapshotMax+1))
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	if len(data) > snapshotMax {
		return fmt.Errorf("snapshot is larger than %d bytes", snapshotMax)
	}
	if len(data) < snapshotHead || string(data[:len(snapshotMagic)]) != snapshotMagic {
		return errors.New("unsupported snapshot format")
	}
	if err := r.machine.Restore(data[snapshotHead:]); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	r.applied.Set(binary.LittleEndian.Uint64(data[len(snapshotMagic):]))
	return nil
}

// snapshot is written while the machine goes on.
type snapshot struct {
	head   []byte
	encode func() ([]byte, error)
}

// Persist writes the snapshot; raft syncs it on Close.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	state, err := s.encode()
	if err != nil {
		return errors.Join(fmt.Errorf("take a snapshot of the state: %w", err), sink.Cancel())
	}
	for _, part := range [][]byte{s.head, state} {
		if _, err := sink.Write(part); err != nil {
			return errors.Join(err, sink.Cancel())
		}
	}
	return sink.Close()
}

// Release does nothing: the bytes are garbage now.
func (*snapshot) Release() {}
