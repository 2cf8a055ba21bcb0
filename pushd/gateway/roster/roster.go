// Package roster holds the fleet-wide member lists of the presence groups that have members on this node. A list
// changes together with the join and leave frames that report the change, so a client that takes the list and
// applies the later frames has the right members.
//
// Lists and frames have version numbers, so that an event loop skips the frames that a client's list already reflects
// (session/rooms). A change without such a frame gives the list a new epoch, and the loops send the list again.
package roster

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Table is the lists of a node. It is safe for concurrent use.
type Table struct {
	changes atomic.Uint64

	mu    sync.Mutex
	lists map[string]*list
	last  int64 // the newest stamp
}

type list struct {
	members map[string]member
	sorted  []string // nil after a change
	crowded bool
	epoch   int64 // stamp of the last change that no frame has reported
}

type member struct {
	info    string
	encoded []byte // its element of a members frame
}

// New returns a table without lists.
func New() *Table { return &Table{lists: map[string]*list{}} }

func (t *Table) list(group string, epoch int64) *list {
	if t.lists[group] == nil {
		t.lists[group] = &list{members: map[string]member{}, epoch: epoch}
	}
	return t.lists[group]
}

func (l *list) set(user, info string) { l.members[user] = member{info, encodeMember(user, info)} }

func encodeMember(user, info string) []byte {
	encoded, _ := json.Marshal(message.Member{User: user, Info: json.RawMessage(info)}) // info was checked when it was accepted
	return encoded
}

// Apply makes an update, and returns the frames that report it. stamp is the node's clock, moved on if necessary
// so that it grows with each update. The frames must carry it as their time: see Page.Stamp.
func (t *Table) Apply(u *message.RosterUpdate, now int64) (frames []message.Frame, stamp int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.changes.Add(1)
	if t.last = max(t.last+1, now); u.Closed {
		delete(t.lists, u.Group)
		return nil, t.last
	}
	l := t.list(u.Group, t.last)
	if u.Crowded != l.crowded || u.Silent && !u.Crowded && len(u.Changes) > 0 {
		l.crowded, l.epoch = u.Crowded, t.last
	}
	for _, c := range u.Changes {
		f := message.Frame{Type: message.TypeLeave, Group: u.Group, User: c.User}
		if l.sorted = nil; c.Left {
			delete(l.members, c.User)
		} else {
			_, f.Update = l.members[c.User]
			f.Type, f.Info = message.TypeJoin, json.RawMessage(c.Info)
			l.set(c.User, c.Info)
		}
		if !u.Silent {
			frames = append(frames, f)
		}
	}
	if len(l.members) == 0 && !l.crowded {
		delete(t.lists, u.Group)
	}
	return frames, t.last
}

// Invalidate has the clients get a group's list again, because a frame of Apply was lost.
func (t *Table) Invalidate(group string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.lists[group]; l != nil {
		t.last++
		l.epoch = t.last
		t.changes.Add(1)
	}
}

// Members returns the members of a group, in no order. A crowded group has no list.
func (t *Table) Members(group string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lists[group]
	if l == nil || l.crowded {
		return nil
	}
	return slices.Collect(maps.Keys(l.members))
}

// Has reports whether Members would return a list.
func (t *Table) Has(group string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lists[group]
	return l != nil && !l.crowded && len(l.members) > 0
}

// Changes counts the updates.
func (t *Table) Changes() uint64 { return t.changes.Load() }

// Epoch changes whenever a group's list changes in a way that no frame reports. It is 0 without a list.
func (t *Table) Epoch(group string) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.lists[group]; l != nil {
		return l.epoch
	}
	return 0
}

// Query asks for a part of a list.
type Query struct {
	Group string
	Needs []string // members that the list must have, because they are the client's own
	Info  string   // replaces the info of Needs[0] unless it is empty, because a change may still be on its way
	After string   // the last member of the previous part; empty for the first part
	Again bool     // the client has not asked for the list
	Bytes int      // of the members; a part has at least one member
	Whole bool     // a list that needs several parts counts as crowded
}

// Page is a part of a list.
type Page struct {
	Tail  []byte // of its frame
	Next  string // for Query.After; empty in the last part
	Epoch int64
	Stamp int64 // the part includes the frames with this time or an earlier one
}

// Read returns a part of a list, or false while the list lacks a needed member.
func (t *Table) Read(q Query) (Page, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lists[q.Group]
	if l == nil {
		l = &list{}
	}
	if !l.crowded && slices.ContainsFunc(q.Needs, func(user string) bool { return l.members[user].encoded == nil }) {
		return Page{}, false
	}
	p := Page{Epoch: l.epoch, Stamp: t.last}
	f := message.Frame{Type: message.TypeMembers, Group: q.Group, Again: q.Again, Crowded: l.crowded, Members: []message.Member{}}
	if l.crowded {
		p.Tail = f.Tail()
		return p, true
	}
	if l.sorted == nil {
		l.sorted = slices.Sorted(maps.Keys(l.members))
	}
	from, found := slices.BinarySearch(l.sorted, q.After)
	if found {
		from++
	}
	var body []byte
	for i := from; i < len(l.sorted); i++ {
		encoded := l.members[l.sorted[i]].encoded
		if q.Info != "" && l.sorted[i] == q.Needs[0] {
			encoded = encodeMember(q.Needs[0], q.Info)
		}
		if i > from && len(body)+len(encoded) >= q.Bytes {
			p.Next = l.sorted[i-1]
			break
		} else if i > from {
			body = append(body, ',')
		}
		body = append(body, encoded...)
	}
	if q.Whole && p.Next != "" {
		f.Crowded, p.Next, body = true, "", nil
	}
	f.Append, f.More = q.After != "", p.Next != ""
	head := f.Tail() // ends with the empty list
	p.Tail = slices.Concat(head[:len(head)-len("]}")], body, []byte("]}"))
	return p, true
}

// listRecord is a list, or a part of one, for a successor process.
//
//handover:record
type listRecord struct {
	group   string         `handover:"1"`
	epoch   int64          `handover:"2"`
	stamp   int64          `handover:"4"`
	crowded bool           `handover:"3"`
	members []memberRecord `handover:"inline"`
}

//handover:record
type memberRecord struct {
	info string `handover:"5"`
	user string `handover:"6"`
}

// recordBytes is the size at which a list continues in another record.
const recordBytes = 32 << 10

// HandOver passes records for TakeOver to put.
func (t *Table) HandOver(put func(handover.Enc) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for group, l := range t.lists {
		e := handover.Encode(&listRecord{group: group, epoch: l.epoch, stamp: t.last, crowded: l.crowded})
		head := len(e)
		for user, m := range l.members {
			if len(e) >= recordBytes {
				if err := put(e); err != nil {
					return err
				}
				e = e[:head]
			}
			saved := memberRecord{info: m.info, user: user}
			saved.Append(&e)
		}
		if err := put(e); err != nil {
			return err
		}
	}
	return nil
}

// TakeOver reads a record of HandOver.
func (t *Table) TakeOver(record []byte) error {
	var saved listRecord
	if err := saved.Decode(record); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.list(saved.group, 0)
	l.epoch = cmp.Or(saved.epoch, l.epoch)
	l.crowded = l.crowded || saved.crowded
	t.last = max(t.last, saved.stamp)
	for _, m := range saved.members {
		l.set(m.user, m.info)
	}
	return nil
}
