// Package storeloss records that a stream may lack confirmed messages, and decides which clients get a gap for them.
// Its functions are pure.
//
// A loss is a position and a time in the stream's metadata. Nobody knows whose messages were lost, so every client
// before that position gets a gap. A client without any position gets it until the lost messages would have expired.
// Neither depends on a record in the stream, which later records could push out.
package storeloss

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// The keys of the metadata, with their formats. A loss from release 0.5.0 lacks the last key.
const (
	keyLost       = "pushfleet.damaged"
	lostFormat    = "before %d finding %x"
	keyGeneration = "pushfleet.generation"
	keyRolledBack = "pushfleet.rolled_back"
	keyTime       = "pushfleet.lost_at" // of the newest loss
	timeFormat    = "before %d at %d"
)

// replaced is the finding of a loss that a new generation has recorded.
const replaced = 1

// Stream is the state of a stream at one moment.
type Stream struct {
	Metadata    map[string]string
	First, Last uint64 // positions
	MaxAge      time.Duration
	Now         time.Time
}

// Loss says that messages before a position may be missing. The zero value is no loss.
type Loss struct {
	Before uint64
	Recent bool // the lost messages would not all have expired yet
}

// NeedsGap reports whether a client that reads after a position may have missed a message. 0 is no position.
func (l Loss) NeedsGap(position uint64) bool {
	return position < l.Before && (position > 0 || l.Recent)
}

// Lost returns the latest loss to damage, or to the replacement of the store.
func (s Stream) Lost() Loss {
	before, _ := s.finding()
	return s.loss(before)
}

// RolledBack returns the latest loss to the restore of a backup.
func (s Stream) RolledBack() Loss {
	before, _ := strconv.ParseUint(s.Metadata[keyRolledBack], 10, 64) // 0 if there is none
	return s.loss(before)
}

// IsDamaged reports whether the stream has recently lost messages to damage.
func (s Stream) IsDamaged() bool {
	_, finding := s.finding()
	return s.Lost().Recent && finding != replaced
}

func (s Stream) loss(before uint64) Loss {
	if before == 0 {
		return Loss{}
	}
	dated, at := s.date()
	unexpired := dated == before && (s.MaxAge == 0 || s.Now.Before(at.Add(s.MaxAge)))
	return Loss{Before: before, Recent: unexpired || before >= s.First}
}

func (s Stream) finding() (before uint64, finding uint32) {
	if text := s.Metadata[keyLost]; text != "" {
		_, _ = fmt.Sscanf(text, lostFormat, &before, &finding)
	}
	return before, finding
}

func (s Stream) date() (before uint64, at time.Time) {
	var seconds int64
	if text := s.Metadata[keyTime]; text != "" {
		_, _ = fmt.Sscanf(text, timeFormat, &before, &seconds)
	}
	return before, time.Unix(seconds+1, 0)
}

// with returns a copy of the metadata with the time of a loss.
func (s Stream) with(before uint64) map[string]string {
	metadata := map[string]string{}
	maps.Copy(metadata, s.Metadata)
	metadata[keyTime] = fmt.Sprintf(timeFormat, before, s.Now.Unix())
	return metadata
}

// WithDamage returns the metadata of a stream whose records up to now may be incomplete. finding identifies the damage.
// The result is nil if it is recorded already.
func (s Stream) WithDamage(finding uint32) map[string]string {
	if _, known := s.finding(); known == finding {
		return nil
	}
	return s.withFinding(finding)
}

func (s Stream) withFinding(finding uint32) map[string]string {
	metadata := s.with(s.Last + 1)
	metadata[keyLost] = fmt.Sprintf(lostFormat, s.Last+1, finding)
	return metadata
}

// WithGeneration returns the metadata for a generation of the keepers' record, or nil if it needs no change. Each
// generation after the first is a loss. It also adds the time to a loss that an earlier release has recorded.
func (s Stream) WithGeneration(generation uint64) map[string]string {
	if known, _ := strconv.ParseUint(s.Metadata[keyGeneration], 10, 64); generation > max(known, 1) {
		metadata := s.withFinding(replaced)
		metadata[keyGeneration] = strconv.FormatUint(generation, 10)
		return metadata
	}
	newest := max(s.Lost().Before, s.RolledBack().Before)
	if dated, _ := s.date(); dated != newest && s.loss(newest).Recent {
		return s.with(newest)
	}
	return nil
}

// Rollback returns the entries of the metadata for a restore that has ended at a position.
func Rollback(end uint64, now time.Time) map[string]string {
	metadata := Stream{Now: now}.with(end)
	metadata[keyRolledBack] = strconv.FormatUint(end, 10)
	return metadata
}

// Restore is where a restore has put the messages of a backup.
type Restore struct {
	Start, End uint64   // the positions before and after all restored messages
	Origins    []uint64 // the former positions of the backup's messages, which come first; sorted
}

// FollowStart returns the start of a follow of the backup. Readers translate a position from before the restore, but
// the backup of a younger store has positions that this store has yet to use.
func (r Restore) FollowStart(since uint64) uint64 {
	switch earlier, _ := slices.BinarySearch(r.Origins, since+1); {
	case since < r.Start:
		return since
	case earlier < len(r.Origins):
		return r.Start + uint64(earlier)
	}
	return r.End
}
