package membership

import (
	"fmt"
	"maps"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/storeloss"
)

// stream is the model of a store's positions. All its replicas share it.
type stream struct {
	storeloss.Stream
	positions []uint64  // of its messages
	acks      [2]uint64 // by user
	follow    uint64    // the start of a follow, or 0
}

// user is a receiver of all messages, whose clients have no position.
type user struct {
	has    messageSet
	gapped int // the number of messages that were confirmed before their last gap
}

// streamOf opens the stream on the disks for a node.
func (w *world) streamOf(h *host, disks []*host) *stream {
	var s *stream
	for _, at := range disks {
		if at.disk.stream != nil {
			s = at.disk.stream
		}
	}
	if s == nil {
		first := uint64(time.Now().UnixMicro())
		s = &stream{Stream: storeloss.Stream{First: first, Last: first - 1, MaxAge: 72 * time.Hour}}
	}
	s.Now = time.Now()
	for _, at := range append([]*host{h}, disks...) {
		if metadata := s.WithGeneration(at.told.Record.Of("").Generation); metadata != nil {
			s.Metadata = metadata
			s.Last++ // a blank
		}
	}
	for _, at := range disks {
		at.disk.stream = s
	}
	return s
}

func (w *world) append(s *stream) {
	s.Last++
	s.positions = append(s.positions, s.Last)
	if s.Last <= s.follow {
		w.fault = fmt.Errorf("a follow starts at %d, so its user misses the later message %d", s.follow, s.Last)
	}
}

// reboot uses up positions with blanks, which push out the earlier blanks.
func (s *stream) reboot() {
	s.Last += 250_000
	s.First = s.Last
	if len(s.positions) > 0 {
		s.First = s.positions[0]
	}
}

// restore adds the follow of a backup, and as many messages as it has.
func (s *stream) restore(backup stream) {
	r := storeloss.Restore{Start: s.Last + 1, Origins: backup.positions}
	r.End = r.Start + uint64(len(backup.positions)+len(s.positions)) + 1
	s.First, s.Last, s.positions = r.Start, r.End, nil
	s.follow = r.FollowStart(backup.follow)
	metadata := map[string]string{}
	maps.Copy(metadata, s.Metadata)
	maps.Copy(metadata, storeloss.Rollback(r.End, s.Now))
	s.Metadata = metadata
}

// visit lets a user read and acknowledge everything on a node.
func (w *world) visit(i int, h *host) {
	disks := w.storeOf(h)
	if disks == nil {
		return
	}
	s, u := w.streamOf(h, disks), &w.users[i]
	if s.Lost().NeedsGap(s.acks[i]) || s.RolledBack().NeedsGap(s.acks[i]) {
		u.gapped = len(w.messages)
	}
	for _, at := range disks {
		u.has.merge(at.disk.messages)
	}
	s.acks[i] = s.Last
}

// checkUsers lets all users connect, who must then have each confirmed message, or a gap after it.
func (w *world) checkUsers(h *host) error {
	for i := range w.users {
		w.visit(i, h)
		for id := w.users[i].gapped; id < len(w.messages); id++ {
			if !w.users[i].has.has(id) && !w.messages[id].excused {
				return fmt.Errorf("user %d gets neither the message %d nor a gap after it", i, id)
			}
		}
	}
	return nil
}
