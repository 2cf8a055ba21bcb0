// Package testrights checks a fleet against one model of rights, edits and deletions.
//
// The model (model.go) says what each device must get, and what it must never get. A story (story*.go) makes random
// calls as a back end and as two devices of each user, and tells the model about them. Run (run.go) plays many stories
// at once on real nodes, and takes them all through faults.
package testrights

import "slices"

// MessagesMax is the value that the fleet's knob inbox.messages_max must have.
const MessagesMax = 5

// model is one story's users and messages. Its times count the story's steps, and 0 is never.
type model struct {
	now      int
	users    []*user
	messages []*message

	historyGroup    string // whose policy has, or has had, an open history
	historyClosedAt int
}

type user struct {
	name               string
	rights             map[string]*right // by group
	devices            []*device
	bannedAt, erasedAt int
}

// right is why a user may read a group.
type right struct {
	token           tokenKind // that the back end issues for it
	added, followed bool
	earlierTokens   bool // may open the group, although the back end no longer issues them
	partlyFollowed  bool // the follow began in a fault, and may have reached some node late
	lostAt          int
}

func (r *right) holds() bool { return r.token != noToken || r.added || r.followed || r.earlierTokens }

// message is a message, an edit, or the deleted frame that a message needs.
type message struct {
	name                  string   // is its data
	first                 *message // version; itself unless it is an edit
	deletes               *message // for a deleted frame
	replacedAt            int
	mayBeGone             bool // the limit or a restore may have removed it
	id, user, group, from string
	stored, retained      bool
	at, deletedAt         int
	underWay              bool           // some node may get it later than the next call
	doubtful              bool           // its publish has failed or was repeated, so it stays under way
	readers               map[*user]bool // had the right when it was published, or got it while it was under way
}

type device struct {
	user        *user
	openedAt    int  // of its latest connection
	hasPosition bool // it has logged in
	member      map[string]bool
	knows       map[string]bool // the groups in which it has been, until it leaves them, is refused or logs in without them
	unproven    bool            // its user's tokens were revoked, and it has not logged in since
	unrecorded  bool            // it has logged in or joined without waiting for the store: in a fault, or when it was unproven
	doubted     map[string]bool // since it last joined, it has had a subscription token that a node may refuse
	debts       map[*message]*debt
	shows       map[*message]bool // the first versions of the messages that it has got
}

// debt is a message that a device must get. A gap can stand for an ordinary message, or for an excused one. Without a
// follow, a message is excused from the start if the device's right is in doubt, or it has no position in the group.
type debt struct {
	byFollow, excused, hadGap bool
	seen                      bool // the device has been in the message's group, and has since logged in without it
}

// showsEarlier reports whether a device may get a message from before its right: a last value, or part of an open history.
func (s *model) showsEarlier(d *device, m *message) bool {
	since := func(at int) bool { return at >= d.openedAt }
	inHistory := m.stored && m.group == s.historyGroup && (s.historyClosedAt == 0 || since(s.historyClosedAt))
	r := d.user.rights[m.group]
	return r != nil && (m.retained || inHistory) && (r.holds() || since(r.lostAt))
}

// forbids returns why a device must not get a message now, or "".
func (s *model) forbids(d *device, m *message) string {
	earlier := s.showsEarlier(d, m)
	before := func(at int) bool { return at != 0 && at < d.openedAt }
	switch u := d.user; {
	case !m.readers[u] && !earlier:
		return "it is from a time without the right"
	case before(m.deletedAt):
		return "it was deleted"
	case before(m.replacedAt):
		return "it was replaced"
	case u.bannedAt != 0 && u.bannedAt < max(m.at, d.openedAt):
		return "the user is banned"
	case before(u.erasedAt) && m.at < u.erasedAt && !m.underWay && !earlier:
		return "it is for an account that was erased"
	case m.group != "" && !u.rights[m.group].holds() && before(u.rights[m.group].lostAt):
		return "the user has lost the group"
	}
	return ""
}

// lacks returns a message that a device has yet to get, or nil. A group that came and went unseen needs no gap.
func (d *device) lacks() *message {
	for m, debt := range d.debts {
		if m.deletes != nil && debt.excused { // its frame can come too late for a gap
			continue
		}
		if m.deletedAt == 0 && m.replacedAt == 0 && (m.group == "" || debt.seen || d.knows[m.group] || d.member[m.group]) && !(debt.hadGap && (debt.excused || !m.stored)) {
			return m
		}
	}
	return nil
}

// gap applies to one group, or to everything. A refusal also ends the membership.
func (d *device) gap(group string, refusal bool) {
	for m, debt := range d.debts {
		if group == "" || m.group == group {
			debt.hadGap, debt.excused = true, debt.excused || refusal
		}
	}
	if refusal {
		d.member[group] = d.member[group] && d.user.rights[group].followed
		d.knows[group] = false
	}
}

// publish adds a message. Edits, deleted frames and deleted messages do not count against the limit.
func (s *model) publish(m *message) {
	m.at, m.underWay, m.readers = s.now, true, map[*user]bool{}
	s.messages = append(s.messages, m)
	for _, u := range s.users {
		m.readers[u] = m.user == u.name || m.group != "" && u.rights[m.group].holds()
		for _, d := range u.devices {
			if m.user == u.name && d.hasPosition || d.member[m.group] && (m.stored || d.knows[m.group]) {
				byFollow := m.group != "" && u.rights[m.group].followed && !u.rights[m.group].partlyFollowed
				d.debts[m] = &debt{byFollow: byFollow, excused: m.group != "" && !byFollow && (d.unproven || d.unrecorded || d.doubted[m.group] || !d.knows[m.group])}
			}
		}
	}
	kept := slices.DeleteFunc(slices.Clone(s.messages), func(o *message) bool {
		return !o.stored || o.first != o || o.deletes != nil || o.deletedAt != 0 || o.user != m.user || o.group != m.group
	})
	s.mayLose(func(o *message) bool { return slices.Contains(kept[:max(0, len(kept)-MessagesMax)], o) })
}

// mayLose lets the store lack some first versions. An edit of such a message is owed all the same.
func (s *model) mayLose(which func(*message) bool) {
	for _, m := range s.messages {
		m.mayBeGone = m.mayBeGone || m.first == m && which(m)
	}
	s.excuse(s.users, func(m *message, _ *debt) bool {
		return m.first == m && which(m) || m.deletes != nil && which(m.deletes)
	})
}

// isKept reports whether the history must have a first version, or an edit of it.
func (m *message) isKept() bool {
	return m.stored && m.deletes == nil && m.deletedAt == 0 && !m.mayBeGone
}

// replace follows an edit that has succeeded.
func (s *model) replace(edit *message) {
	for _, m := range s.messages {
		if m.first == edit.first && m != edit && m.replacedAt == 0 {
			m.replacedAt = s.now
		}
	}
}

// checkPage returns what is wrong with the newest n messages of a user or group, or "".
func (s *model) checkPage(user, group string, n int, names []string) string {
	for _, first := range slices.Backward(s.messages) {
		if first.first != first || first.user != user || first.group != group || n == 0 {
			continue
		}
		i := slices.IndexFunc(s.messages, func(m *message) bool { return len(names) > 0 && m.name == names[len(names)-1] && m.first == first })
		switch {
		case i < 0 && first.isKept():
			return "it lacks " + first.name
		case i < 0:
		case s.messages[i].deletedAt != 0 || s.messages[i].replacedAt != 0:
			return s.messages[i].name + " was deleted or replaced"
		default:
			names, n = names[:len(names)-1], n-1
		}
	}
	if len(names) > 0 {
		return "some are out of order, or too many"
	}
	return ""
}

// oweDeletions adds a deleted frame for each kept message that is about to be deleted. A device is owed the frame like a
// message, if it has got the deleted one.
func (s *model) oweDeletions(which func(*message) bool) {
	for _, m := range s.messages {
		if m.first != m || !m.isKept() || !which(m) {
			continue
		}
		frame := &message{name: "the deletion of " + m.name, deletes: m, id: m.id, user: m.user, group: m.group, stored: true}
		frame.first = frame
		s.publish(frame)
		for _, u := range s.users {
			for _, d := range u.devices {
				if !d.shows[m] {
					delete(d.debts, frame)
				}
			}
		}
	}
}

// forgiveDeletions precedes a fault, which can leave the frames of an erasure to the next sweep.
func (s *model) forgiveDeletions() {
	s.excuse(s.users, func(m *message, _ *debt) bool { return m.deletes != nil })
}

// excuse lets a gap stand for some messages to some users.
func (s *model) excuse(users []*user, which func(*message, *debt) bool) {
	for _, u := range users {
		for _, d := range u.devices {
			for m, debt := range d.debts {
				debt.excused = debt.excused || which(m, debt)
			}
		}
	}
}

// closeHistory takes back the right to a group's earlier messages. A device needed no proof of its join until now, so a gap
// may stand for its messages until it has logged in again.
func (s *model) closeHistory() {
	s.historyClosedAt = s.now
	s.excuse(s.users, func(m *message, d *debt) bool { return m.group == s.historyGroup && !d.byFollow })
	for _, u := range s.users {
		for _, d := range u.devices {
			d.unrecorded = true
		}
	}
}

// gain must precede a new right.
func (s *model) gain(u *user, group string) {
	for _, m := range s.messages {
		m.readers[u] = m.readers[u] || m.underWay && m.group == group
	}
}

// lose must follow the end of a reason to read a group. What the devices lack may then be withheld, but only with a gap.
func (s *model) lose(u *user, group string, membersStay bool) {
	u.rights[group].lostAt = s.now
	s.excuse([]*user{u}, func(m *message, _ *debt) bool { return m.group == group })
	for _, d := range u.devices {
		d.member[group] = d.member[group] && membersStay
	}
}

// delete covers the messages so far. A message that is deleted again may count against the limit until then.
func (s *model) delete(which func(*message) bool) {
	for _, m := range s.messages {
		switch {
		case m.deletes != nil || !which(m.first):
		case m.deletedAt == 0:
			m.deletedAt = s.now
		case m.stored && m.first == m:
			s.mayLose(func(o *message) bool { return o.user == m.user && o.group == m.group && o.at < m.at })
		}
	}
}
