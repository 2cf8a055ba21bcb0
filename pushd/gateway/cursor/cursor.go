// Package cursor decides, for one subscription, whether to deliver a message, fetch older messages, or
// report a gap. It is pure: the caller performs each action. Buffers in memory answer at once, and need
// only the rule in rule.go. Cursor adds the state for the store, whose answers take time and can fail.
//
// A cursor is either up to date and delivers live messages, or behind. While it is behind, it only
// notes live messages, and fetches from the store until nothing is missing. Its position never
// passes a message that was neither delivered nor covered by a gap.
package cursor

import "github.com/pushfleet/pushfleet/pushd/store"

// Cursor is the state of a subscription to one user or to a connection's groups. It has 32 bytes
// and no pointers. Its fields are exported for an upgrade, which hands them to another process.
//
//handover:checked
type Cursor struct {
	// At is the position: every message up to it was delivered or covered by a gap.
	// Until Known, it is an upper bound for the start, or 0.
	At     uint64 `handover:"via Mail"`
	Came   uint64 `handover:"via Mail"` // see store.Ask
	want   uint64 `handover:"via Mail"` // the newest live message that was not delivered
	Known  bool   `handover:"via Mail"` // else the start is the user's acknowledgement, which a fetch returns
	Unread bool   `handover:"via Mail"` // the store may have messages after At

	fetching bool `handover:"rebuilt"`
	answered bool `handover:"rebuilt"` // the store has answered a fetch
	stale    bool `handover:"rebuilt"` // the fetch under way is out of date
	restored bool `handover:"rebuilt"` // see store.Ask.KnowsRestore
	caughtUp bool `handover:"rebuilt"` // see CaughtUp
}

// Action is the caller's next step.
type Action uint8

// The actions.
const (
	None    Action = iota
	Deliver        // queue the messages, and call Advance for each
	Gap            // call Skip, send a gap, and then deliver
	Fetch          // send Request to the store
	Backoff        // fetch after a pause: the store lacks a message that the node has seen
	Fail           // fetch when the store is available again
	Rewind         // call Rewind on all cursors of the connection, and send a gap
)

// New returns a cursor that starts after the user's acknowledgement, or after came if that is earlier.
func New(came uint64) Cursor { return Cursor{Came: came, Unread: true} }

// Resume sets the position that a client has sent. The messages after it are to be fetched.
func (c *Cursor) Resume(at uint64) { c.At, c.Known, c.Unread, c.caughtUp = at, true, true, false }

// StartLive sets the position to the node's own, after which all messages come live.
func (c *Cursor) StartLive(last uint64) {
	c.At, c.Known, c.Unread, c.caughtUp = last, true, false, true
}

// CaughtUp reports whether the subscription has had all its names since before the messages that follow At.
func (c *Cursor) CaughtUp() bool { return c.caughtUp }

// Widen records that the subscription has gained a name, or changed its store, at a position. 0 is unknown.
func (c *Cursor) Widen(at uint64) {
	c.caughtUp = c.caughtUp && c.At == at && at != 0
	c.Invalidate()
}

// Restart forgets the position, as New does, and discards a fetch that is under way.
func (c *Cursor) Restart(came uint64) {
	*c = Cursor{Came: came, Unread: true, fetching: c.fetching, stale: c.fetching, restored: c.restored}
}

// Rewind restarts at the end of a restored store if the cursor has reached a position that the
// store has lost, and reports whether it did.
func (c *Cursor) Rewind(end, lost uint64) bool {
	if c.At < lost {
		return false
	}
	c.Restart(end)
	return true
}

// Invalidate discards a fetch that is under way, because its response may be out of date.
func (c *Cursor) Invalidate() { c.stale = c.fetching }

// Behind reports whether the store may have messages that the cursor lacks.
func (c *Cursor) Behind() bool { return c.Unread || c.want > c.At }

// NeedsFetch reports whether the cursor is behind and no fetch is under way.
func (c *Cursor) NeedsFetch() bool { return c.Behind() && !c.fetching }

// Live decides on a message that was stored just now: None, Deliver or Fetch. blocked tells that the
// connection cannot take the message at present.
func (c *Cursor) Live(seq uint64, blocked bool) Action {
	distance := int64(1) // the node gets the stored messages of a name without holes
	if c.Has(seq) {
		distance = 0
	}
	action := Live(distance, c.Behind() || c.fetching || blocked)
	if action == Fetch {
		c.Defer(seq)
	}
	return action
}

// Defer notes a live message that is to be fetched, even if another client acknowledges it first.
func (c *Cursor) Defer(seq uint64) {
	c.want = max(c.want, seq)
	if !c.Known && (c.At == 0 || seq <= c.At) {
		c.At = seq - 1
	}
}

// Has reports whether the position has reached a message.
func (c *Cursor) Has(seq uint64) bool { return c.Known && seq <= c.At }

// Advance records that a message was queued.
func (c *Cursor) Advance(seq uint64) { c.At = seq }

// Request returns the next fetch, without its names. Call Sent once the store has taken it.
func (c *Cursor) Request() store.Ask {
	return store.Ask{After: c.At, Floor: !c.Known, Came: c.Came, First: !c.answered, KnowsRestore: c.restored}
}

// Sent records that a fetch is under way.
func (c *Cursor) Sent() { c.fetching = true }

// Fetched decides on the response to a fetch: Fail, Fetch, Rewind, Gap or Deliver. After the last
// two, the caller delivers the messages that the cursor does not have. If all fit, it calls Finish;
// otherwise the cursor stays behind.
func (c *Cursor) Fetched(got *store.Batch) Action {
	c.fetching = false
	switch {
	case got.Err != nil:
		return Fail
	case c.stale:
		c.stale = false
		return Fetch
	case got.Rewound:
		c.restored = got.Restored
		return Rewind
	}
	if c.answered = true; !c.Known {
		if c.At != 0 && c.At < got.From { // another client has acknowledged a message that this one lacks
			return Fetch
		}
		c.Known, c.At = true, got.From
	}
	if c.Unread = true; got.Missed {
		return Gap
	}
	return Deliver
}

// Skip moves past the messages that the store has deleted.
func (c *Cursor) Skip(got *store.Batch) {
	switch {
	case len(got.Messages) > 0:
		c.At = max(c.At, got.Messages[0].Seq-1)
	case !got.More:
		c.At = max(c.At, got.Upto)
	case got.Parked > 0:
		c.At = max(c.At, got.From)
	}
}

// Finish ends a batch that was delivered in full, starting at the position from. It returns None,
// Fetch or Backoff.
func (c *Cursor) Finish(got *store.Batch, from uint64) Action {
	c.At = max(c.At, got.Passed)
	if c.Unread = got.More; !got.More {
		c.At = max(c.At, got.Upto)
	}
	switch {
	case !c.Behind():
		c.caughtUp = true
		return None
	case c.At == from:
		return Backoff
	}
	return Fetch
}
