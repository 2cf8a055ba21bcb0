package answers

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"time"
)

// Holds reports whether the node must be subscribed to a group.
func (t *Table) Holds(group string) bool {
	if t.Open() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.open[group], func(a *answer) bool { return a.Listens })
}

// Groups returns the groups with open answers.
func (t *Table) Groups() (groups []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for group := range t.open {
		groups = append(groups, group)
	}
	return groups
}

// Stale returns the open answers of a group whose text the node may lack.
func (t *Table) Stale(group string) (keys []Key) {
	if t.Open() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.open[group] {
		if !a.Held || a.lacksText() {
			keys = append(keys, a.Key)
		}
	}
	return keys
}

func (t *Table) change(k Key, f func(*answer)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.all[k]; a != nil {
		f(a)
	}
}

// Listen subscribes the node to an answer's group until the answer ends.
func (t *Table) Listen(k Key) {
	t.change(k, func(a *answer) {
		if !a.Listens {
			a.Listens = true
			t.Changed(k.Group)
		}
	})
}

// Hold notes that the node has the text from before its subscription. It reports whether a member waits for that text.
func (t *Table) Hold(k Key) (awaited bool) {
	t.change(k, func(a *answer) { awaited, a.Held, a.withheld = a.withheld, true, false })
	return awaited
}

// Doubt makes the node fetch its open answers again, because it may have missed their ends.
func (t *Table) Doubt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, open := range t.open {
		for _, a := range open {
			a.Held = false
		}
	}
}

// Pair notes which other node holds an answer, or "" for none.
func (t *Table) Pair(k Key, partner string) {
	t.change(k, func(a *answer) { a.Pairs, a.Partner = true, partner })
}

// State returns a copy of what the node has of an answer.
func (t *Table) State(k Key) (s State, ok bool) {
	t.change(k, func(a *answer) {
		t.checkDeleted(a)
		s, ok = a.State, true
		s.Text = bytes.Clone(s.Text)
	})
	return s, ok
}

// Merge adds what another node has of an answer, and reports whether the text has grown.
func (t *Table) Merge(s State) (grown bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.all[s.Key]
	if a == nil {
		a = t.create(State{Key: s.Key, Event: s.Event, From: s.From, Began: s.Began})
	}
	a.Stored, a.TTL, a.Began = a.Stored || s.Stored, cmp.Or(a.TTL, s.TTL), min(a.Began, s.Began)
	if s.Last != 0 && a.isOpen() {
		a.Incomplete, a.Abandoned, a.Deleted = s.Incomplete, s.Abandoned, s.Deleted
		t.end(a, s.Last)
	}
	grown = s.Count > a.Count && !a.Deleted && (a.isOpen() || time.Since(a.Touched) < textLinger)
	if grown {
		a.Text, a.Count = s.Text, s.Count
		a.addEarly()
	}
	if grown && a.isOpen() {
		a.Touched = time.Now()
	}
	t.checkDeleted(a)
	return grown
}

// HandOver passes a record of each answer to put, for the TakeOver of a successor process.
func (t *Table) HandOver(put func(record []byte) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := slices.Clone(t.ended)
	for _, open := range t.open {
		all = append(all, open...)
	}
	for _, a := range all {
		record, _ := json.Marshal(a) // only texts, numbers and a time
		if err := put(record); err != nil {
			return err
		}
	}
	return nil
}

// TakeOver reads a record of HandOver.
func (t *Table) TakeOver(record []byte) error {
	var saved answer
	if err := json.Unmarshal(record, &saved); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.create(State{Key: saved.Key})
	if !saved.isOpen() {
		t.end(a, saved.Last)
	}
	*a = saved
	if a.Owed {
		t.owe(a)
	}
	if a.Listens && a.isOpen() {
		t.Changed(a.Group)
	}
	return nil
}
