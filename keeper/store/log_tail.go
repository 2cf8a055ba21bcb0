package store

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft-wal/types"
)

// truncate deletes the entries after the index last, or all entries if last is 0. The caller holds writes and mu.
//
// It edits the files of the closed log, because DeleteRange of raft-wal 0.4.0 is unsafe at the end of a log. That method
// seals the last segment without an index, which makes the segment unreadable after a restart. It also races with
// the goroutine that adds the next segment.
func (d *durableLog) truncate(last uint64) error {
	first, err := d.log.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	if last >= first {
		return errors.Join(d.log.Close(), d.truncateFiles(last), d.open())
	}
	// Deleting everything seals no segment, and a log that was just opened is not adding a segment.
	if err := errors.Join(d.log.Close(), d.open()); err != nil {
		return err
	}
	return d.log.DeleteRange(0, math.MaxInt64)
}

// truncateFiles takes effect in one commit of the segment list. Opening the log then deletes the unlisted files.
func (d *durableLog) truncateFiles(last uint64) error {
	state, err := d.meta.Load(d.dir)
	if err != nil {
		return err
	}
	state.Segments = slices.DeleteFunc(state.Segments, func(s types.SegmentInfo) bool { return s.MinIndex > last })
	tail := state.Segments[len(state.Segments)-1]
	var source types.SegmentReader
	if tail.SealTime.IsZero() {
		source, err = d.files.RecoverTail(tail)
	} else {
		source, err = d.files.Open(tail)
	}
	if err != nil {
		return err
	}
	defer source.Close()
	return d.replaceTail(state, source, last)
}

// replaceTail replaces the last segment of state with a writable copy of its entries up to the index last.
func (d *durableLog) replaceTail(state types.PersistentState, source types.SegmentReader, last uint64) error {
	tail := &state.Segments[len(state.Segments)-1]
	next := types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: tail.MinIndex, MinIndex: tail.MinIndex, Codec: tail.Codec,
		CreateTime: time.Now(), SizeLimit: uint32(d.config.segment),
	}
	var entries []types.LogEntry
	for i := tail.MinIndex; i <= last; i++ {
		entry, err := source.GetLog(i)
		if err != nil {
			return err
		}
		entries = append(entries, types.LogEntry{Index: i, Data: bytes.Clone(entry.Bs)})
		next.SizeLimit += uint32(len(entry.Bs)) + 32 // with its header, padding and index entry
		entry.Close()
	}
	_ = d.files.Delete(next.BaseIndex, next.ID) // an interrupted call may have left this file
	larger, err := d.files.Create(next)
	if err != nil {
		return err
	}
	if err := errors.Join(larger.Append(entries), larger.Close()); err != nil {
		return err
	}
	state.NextSegmentID++
	*tail = next
	return d.meta.CommitState(state)
}
