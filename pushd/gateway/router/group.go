package router

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/nametable"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// What joining a group can be refused for.
var (
	ErrGroupName  = errors.New("a group name must have 1 to 255 bytes; use a shorter name")
	ErrGroups     = errors.New("too many groups on this node; raise the knob groups.max")
	ErrConnGroups = errors.New("too many groups on this connection; leave a group first or raise the knob conn.groups_max")
)

// LoopSet is a set of loop numbers.
type LoopSet [(push.LoopMax + 1) / 64]uint64

// Has tells whether a loop is in the set.
func (s *LoopSet) Has(loop int) bool { return s[loop>>6]&(1<<(loop&63)) != 0 }

func (s *LoopSet) add(loop int) { s[loop>>6] |= 1 << (loop & 63) }

// Groups counts the members of each group by loop, so that a message goes only to the loops that have some. Each loop
// keeps its own members (Members). Groups is safe for concurrent use.
//
// The index of a group is not used again before all others were, so that a delivery which is under way when the last
// member leaves cannot reach another group.
type Groups struct {
	Logs   *recent.Set
	Wanted service.Wanted

	loops int
	max   *knob.Int
	table *nametable.Table
	began time.Time
	known func(group bool, name []byte, known bool) // see Config
	turn  func(group bool, name []byte, there bool)

	queued [][queuedBuckets]atomic.Int32 // by loop

	mu        sync.RWMutex
	byRow     []group
	count     int64 // of the groups with members
	indexes   indexes
	tallies   []tally
	tallyFree slab.FreeList
}

// group is a column of the group table. It has 24 bytes, which are zero while the group has no members.
type group struct {
	created   time.Duration // since Groups.began
	index     uint32
	members   uint32
	tallies   uint32 // the first one
	inherited bool   // from the previous process, so it is older than created says
}

// tally is the number of a group's members on one loop. It has 12 bytes.
type tally struct {
	next    uint32 // of the same group, or the next free one
	members uint32
	loop    uint8
}

// talliesPerRow reserves address space. A node can have about twice as many connections as rows.
const talliesPerRow = 8

func (g *Groups) init(table *nametable.Table, loops int, max *knob.Int) {
	g.table, g.loops, g.max, g.began = table, loops, max, time.Now()
	g.queued = make([][queuedBuckets]atomic.Int32, loops)
	g.byRow = nametable.Column[group](table, 1)
	g.tallies = nametable.Column[tally](table, talliesPerRow)
	g.indexes = indexes{rows: nametable.Column[nametable.Row](table, 2), mask: 15, groups: g.byRow}
}

// find returns the record of a group, which has the index 0 if the group has no members. The caller holds the lock.
func (g *Groups) find(name []byte) *group { return &g.byRow[g.table.Find(name)] }

// tallyOf returns the link to a group's tally for a loop. The link is 0 if the loop has no members.
func (g *Groups) tallyOf(e *group, loop int) *uint32 {
	link := &e.tallies
	for *link != 0 && int(g.tallies[*link].loop) != loop {
		link = &g.tallies[*link].next
	}
	return link
}

func (g *Groups) loopsOf(e *group) (on LoopSet) {
	for i := e.tallies; i != 0; i = g.tallies[i].next {
		on.add(int(g.tallies[i].loop))
	}
	return on
}

// GroupJoin counts one more member of a group on a loop, and returns the group's index, which is never 0. Errors are
// ErrGroupName and ErrGroups.
func (g *Groups) GroupJoin(name string, loop int) (idx uint32, err error) {
	if name == "" || len(name) > push.GroupIDMax {
		return 0, ErrGroupName
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if int(g.tallyFree.Live()) >= len(g.tallies)-1 {
		return 0, ErrGroups
	}
	row := g.table.Find([]byte(name))
	if g.byRow[row].index == 0 {
		row = g.create(name)
	}
	if row == 0 {
		return 0, ErrGroups
	}
	e := &g.byRow[row]
	link := g.tallyOf(e, loop)
	if *link == 0 {
		*link = g.tallyFree.Take(len(g.tallies), func(i uint32) *uint32 { return &g.tallies[i].next })
		g.tallies[*link] = tally{loop: uint8(loop)}
		g.Logs.Groups.At(row).Joined(loop)
	}
	g.tallies[*link].members++
	e.members++
	return e.index, nil
}

// create returns 0 if the node has too many groups.
func (g *Groups) create(name string) nametable.Row {
	if g.count >= g.max.Get() {
		return 0
	}
	row := g.table.Hold([]byte(name))
	if row == 0 {
		return 0
	}
	g.count++
	g.byRow[row] = group{created: time.Since(g.began), index: g.indexes.add(row, g.count)}
	g.report(name, true)
	return row
}

// report calls Config.Known and Config.Turn.
func (g *Groups) report(group string, hasMembers bool) {
	name := []byte(group)
	if g.known != nil {
		g.known(true, name, hasMembers)
	}
	if g.turn != nil {
		g.turn(true, name, hasMembers)
	}
}

// GroupLeave undoes GroupJoin.
func (g *Groups) GroupLeave(idx uint32, loop int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	row := g.indexes.row(idx)
	e := &g.byRow[row]
	link := g.tallyOf(e, loop)
	if *link == 0 {
		return
	}
	i, t := *link, &g.tallies[*link]
	t.members--
	if t.members == 0 {
		*link = t.next
		g.tallyFree.Give(i, &t.next)
	}
	e.members--
	if e.members > 0 {
		return
	}
	name := g.table.Name(row)
	g.indexes.remove(idx)
	*e = group{}
	g.count--
	g.Logs.Groups.At(row).Leave()
	g.report(name, false)
	g.table.Release(row)
}

// GroupInherited notes that a group had members in the previous process.
func (g *Groups) GroupInherited(idx uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if row := g.indexes.row(idx); row != 0 {
		g.byRow[row].inherited = true
		g.Logs.Groups.At(row).Enter(true)
	}
}

// GroupIsNewer reports whether all members of a group are known to have joined less than age ago.
func (g *Groups) GroupIsNewer(name string, age time.Duration) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if name == recent.Broadcasts { // its receivers can have any age
		return false
	}
	e := g.find([]byte(name))
	return e.index == 0 || !e.inherited && time.Since(g.began)-e.created < age
}

// InReserve reports whether joining a group would create it in the last quarter of groups.max.
func (g *Groups) InReserve(name string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.find([]byte(name)).index == 0 && g.count >= g.max.Get()-g.max.Get()/4
}

// GroupLookup returns the index of a group and the loops that have members, or 0 if it has none on this node.
func (g *Groups) GroupLookup(name []byte) (idx uint32, on LoopSet) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	e := g.find(name)
	return e.index, g.loopsOf(e)
}

// GroupName returns the name of an index, or "" if the group has no members.
func (g *Groups) GroupName(idx uint32) string {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if row := g.indexes.row(idx); row != 0 {
		return g.table.Name(row)
	}
	return ""
}

// Len returns the number of groups with members.
func (g *Groups) Len() int64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.count
}
