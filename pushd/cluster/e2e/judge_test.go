package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// verdict is what a judge makes of a history.
type verdict struct {
	faults []string
	counts map[string]int
}

func (v *verdict) fault(kind, format string, a ...any) {
	v.counts[kind]++
	if v.counts[kind] <= 10 {
		v.faults = append(v.faults, kind+": "+fmt.Sprintf(format, a...))
	}
}

// judge holds what clients saw against what was published: a stored message that was
// answered has reached its user; any other that a client lacks is
// reported to the client by a gap, even if the answer has counted the loss; each publisher's
// messages to a user came in order; none came twice but for the reasons that the
// protocol gives.
func judge(h *history) *verdict {
	v := &verdict{counts: map[string]int{}}
	j := &bench{h: h, v: v, users: map[int][]int{}, groups: map[int][]int{}, silent: make([]int, len(h.sent)), example: make([]int, len(h.sent)), reached: make([]map[int]bool, len(h.sent))}
	for n := range h.sent {
		m := &h.sent[n]
		switch {
		case m.to.toAll():
			j.all = append(j.all, n)
		case m.to.group != 0:
			j.groups[m.to.group] = append(j.groups[m.to.group], n)
		default:
			for _, u := range m.to.users {
				j.users[u] = append(j.users[u], n)
			}
		}
	}
	for i := range h.clients {
		j.client(i)
	}
	for n := range h.sent {
		j.message(n)
	}
	return v
}

// bench is a judge at work.
type bench struct {
	h      *history
	v      *verdict
	all    []int         // messages to all, by number
	users  map[int][]int // to each user
	groups map[int][]int // to each group

	silent  []int          // by message: clients that lack it and were told nothing
	example []int          // by message: the last of them
	reached []map[int]bool // by stored message: users who have it
}

// client looks at all that one client saw.
func (j *bench) client(i int) {
	c := &j.h.clients[i]
	first := map[int]int{} // by message: index of the note
	opened := -1
	type line struct {
		from   int
		stored bool
	}
	last := map[line]int{}
	for at, s := range c.notes {
		n := int(s.msg)
		switch {
		case s.what == cameBack || s.what == cameNew:
			opened = at
			continue
		case s.what != got:
			continue
		case n >= len(j.h.sent) || !j.h.sent[n].addressed(c):
			j.v.fault("stranger", "client %d of %s got message %d, which is not for it", i, userName(c.user), n)
			continue
		}
		m := &j.h.sent[n]
		if before, ok := first[n]; ok {
			// A group message is sent in batches, so a client that reconnects meanwhile may get it twice.
			// No node knows which messages a client already has if the client has no position, or if the
			// node that issued the position is gone. In the second case the client gets a gap.
			anew := slices.ContainsFunc(c.notes[before:at], func(s note) bool { return s.what == cameNew || s.what == gap })
			if again := anew || m.kept() || len(m.to.users) == 0; again && opened > before || m.asked > 1 {
				j.v.counts["doubled for a reason"]++
			} else {
				j.v.fault("doubled", "client %d of %s got message %d twice, at %d and %d ms: %s", i, userName(c.user), n, c.notes[before].at, s.at, c.around(s.at))
			}
			continue
		}
		first[n] = at
		if m.stored {
			if j.reached[n] == nil {
				j.reached[n] = map[int]bool{}
			}
			j.reached[n][c.user] = true
		}
		if len(m.to.users) == 0 || !m.sure() {
			continue
		}
		l := line{m.from, m.stored}
		switch later := &j.h.sent[last[l]]; {
		case n >= last[l]:
		case m.asked > 1 && later.at < m.done:
			j.v.counts["sent again behind later lines"]++
		default:
			j.v.fault("order", "client %d of %s got message %d (%s) after %d (%s) of the same publisher, at %d ms", i, userName(c.user), n, m, last[l], later, s.at)
		}
		last[l] = max(last[l], n)
	}
	j.v.counts["received"] += len(first)
	for _, list := range [][]int{j.all, j.users[c.user], j.groups[c.group]} {
		for _, n := range list {
			if _, ok := first[n]; ok || j.said(c, n) {
				continue
			}
			j.silent[n]++
			j.example[n] = i
		}
	}
}

// said tells whether a client that lacks a message was told of a gap, or came without
// a position: after the message was sent, and before the next of its publisher came. If the publisher
// was told of a failure, the gap may come later: a node that is cut off reports its losses when it is back.
func (j *bench) said(c *client, n int) bool {
	m := &j.h.sent[n]
	from, _ := slices.BinarySearchFunc(c.notes, m.at, func(s note, at uint32) int { return cmp.Compare(s.at, at) })
	for _, s := range c.notes[from:] {
		switch {
		case s.what == gap || s.what == cameNew || s.what == groupGap && m.to.group != 0 && !m.stored:
			j.v.counts["said by a gap"]++
			return true
		case s.what == got && !m.failed():
			if next := &j.h.sent[s.msg]; len(m.to.users) > 0 && len(next.to.users) > 0 && next.from == m.from && next.stored == m.stored && int(s.msg) > n {
				return false
			}
		}
	}
	return false
}

// message looks at who lacks one.
func (j *bench) message(n int) {
	m := &j.h.sent[n]
	if !m.told {
		j.v.counts["never answered"]++
		return
	}
	j.v.counts["answered"]++
	if m.kept() {
		lost := j.v.counts["lost"]
		for _, u := range m.to.users {
			if !j.reached[n][u] {
				j.v.fault("lost", "message %d (%s) never reached %s; client %d saw %s", n, m, userName(u), u, j.h.clients[u].around(m.at))
			}
		}
		if j.v.counts["lost"] > lost {
			return
		}
	}
	if j.silent[n] == 0 {
		return
	}
	if j.h.droppedByOldRelease(m) {
		j.v.counts["dropped by release 0.2.0"]++
		return
	}
	j.v.fault("silent", "%d clients lack message %d (%s) and were told nothing; client %d at %s saw %s", j.silent[n], n, m,
		j.example[n], j.h.clients[j.example[n]].node(m.at), j.h.clients[j.example[n]].around(m.at))
}

// node is where a client was at some time.
func (c *client) node(ms uint32) (name string) {
	for _, s := range c.notes {
		if s.at <= ms && (s.what == cameBack || s.what == cameNew) {
			name = fmt.Sprint("n", s.msg+1)
		}
	}
	return name
}

// around is what a client saw at some time.
func (c *client) around(ms uint32) string {
	at, _ := slices.BinarySearchFunc(c.notes, ms, func(s note, at uint32) int { return cmp.Compare(s.at, at) })
	var out []string
	for _, s := range c.notes[max(0, at-3):min(len(c.notes), at+5)] {
		what := [...]string{"came back", "came new", "got " + strconv.Itoa(int(s.msg)), "gap", "group gap"}[s.what]
		out = append(out, fmt.Sprintf("%s at %d", what, s.at))
	}
	return strings.Join(out, ", ")
}
