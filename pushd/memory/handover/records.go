package handover

import (
	"errors"
	"fmt"
)

// Encode returns the bytes of a record.
func Encode(record interface{ Append(*Enc) }) (e Enc) {
	record.Append(&e)
	return e
}

// The records in this file have fields from more than one package.

// Loop is a KindLoop record: what an event loop has besides its connections.
//
//handover:record
type Loop struct {
	Totals       []byte   `handover:"1"` // see stats.Counts
	Generations  []uint64 `handover:"2"` // by slot, from slot 1 on
	ListenDrops  uint64   `handover:"3"`
	AcceptErrors uint64   `handover:"4"`

	Latency  []uint64    `handover:"5"` // this and the other histograms are results of hist.Log.Dump
	Marks    [2][]uint64 `handover:"6+7"`
	MarkedAt uint32      `handover:"8"`
	Turns    []uint64    `handover:"9"`
	Rates    []Rate      `handover:"10"`
}

// Rate is a decay.Rate.
//
//handover:list
type Rate struct {
	Over1, Over10, Over100 float64
	At                     uint32
}

// Router is a KindRouter record. It has either the fields up to SentAt and RetainedEvicted, or one of the others.
// Release 0.9.0 uses the numbers 2, 4, 5, 10 and 11.
//
//handover:record
type Router struct {
	// See recent.Set.
	Start    uint32 `handover:"1"`
	Unlogged int64  `handover:"12"`
	// SentAt is for release 0.9.0, which lacks Unlogged: when the last broadcast, and then each bucket of groups, had a message.
	SentAt []uint64 `handover:"3"`

	GroupLog        []byte `handover:"6"`
	Roster          []byte `handover:"7"`
	Retained        []byte `handover:"8"`
	RetainedEvicted uint64 `handover:"9"`
	Answer          []byte `handover:"13"`
}

// Failure is a KindFail record.
//
//handover:record
type Failure struct {
	Reason string `handover:"1"`
}

// FailureOf returns the error that a KindFail record reports.
func FailureOf(record []byte) error {
	var failure Failure
	err := failure.Decode(record)
	return errors.Join(fmt.Errorf("the new process cannot take over: %s", failure.Reason), err)
}
