// Package deletion describes to the store what back ends have deleted.
//
// A deletion is an entry of the node's record (package revocation), which every read consults, so it takes effect at
// once and costs the same in any store. Later, one sweep deletes the messages of all recent deletions from the log, and
// each replica overwrites them (package maintenance).
package deletion

import (
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Record is the deletions and revocations that a node knows. Its methods may be called from any goroutine, and do not wait.
type Record interface {
	store.Rights
	// Hides reports whether a message is deleted, or has a later version. A message without a Time counts as older than all deletions.
	Hides(*store.Message) bool
	// DeletedAt returns when a message was deleted, in ms since 1970, or 0. An edit does not count.
	DeletedAt(*store.Message) int64
	// HasEdits reports whether the log may have an edit.
	HasEdits() bool
	// Cleared returns the Time up to which all messages of a name are deleted, or 0.
	Cleared(group bool, name []byte) int64
	// ErasedAt returns when a user was erased, in ms since 1970, or 0.
	ErasedAt(user string) int64
	// Displaced returns the position of Notes.Displaced, or 0.
	Displaced(group bool, name []byte) uint64
	// Front returns the first position that the log would have without deletions, given the one that it has.
	Front(first uint64) uint64
	// Latest returns the time of the latest deletion, in µs since 1970, or 0.
	Latest() int64
	// Digest returns a hash of the deletions in the Window up to a time.
	Digest(upto int64) uint64
	// Targets describes the deletions after a time.
	Targets(after int64) Targets
}

// Users are the users of an erasure: those with the names, which are sorted, or else those with the prefix.
type Users struct {
	Names  []string
	Prefix string
}

// Has reports whether a user is one of them.
func (u Users) Has(user string) bool {
	_, listed := slices.BinarySearch(u.Names, user)
	return listed || u.Prefix != "" && strings.HasPrefix(user, u.Prefix)
}

// Window is how late, in µs, a deletion may reach a node and still cause a sweep of its own.
const Window = 12 * 3600e6

// Targets describes some deletions by hashes.
type Targets struct {
	Keys     []Key // of messages
	Users    []Key // of the erased users; see AppendUserKeys
	Prefixes []int // the lengths of the deleted and erased prefixes
	Oldest   int64 // the time of the earliest deletion, in µs since 1970; 0 if there is none
}

// Notes are the facts about gaps that a sweep would otherwise destroy.
type Notes struct {
	// Displaced lists the names that are over inbox.messages_max, and will seem not to be.
	Displaced []Displacement
	// The log's first position is about to move from From to To only because of deletions. Both may be 0.
	From, To uint64
}

// Displacement says that a name has lost its messages up to a position to inbox.messages_max.
type Displacement struct {
	Group bool
	Name  string
	Upto  uint64
}

// OrNone returns an empty record in place of nil.
func OrNone(r Record) Record {
	if r == nil {
		return none{}
	}
	return r
}

type none struct{}

func (none) Hides(*store.Message) bool        { return false }
func (none) DeletedAt(*store.Message) int64   { return 0 }
func (none) RightsEnded(string, string) int64 { return 0 }
func (none) LastMoved(string, string) int64   { return 0 }
func (none) Cleared(bool, []byte) int64       { return 0 }
func (none) ErasedAt(string) int64            { return 0 }
func (none) Displaced(bool, []byte) uint64    { return 0 }
func (none) Front(first uint64) uint64        { return first }
func (none) HasEdits() bool                   { return false }
func (none) Latest() int64                    { return 0 }
func (none) Digest(int64) uint64              { return 0 }
func (none) Targets(int64) Targets            { return Targets{} }
