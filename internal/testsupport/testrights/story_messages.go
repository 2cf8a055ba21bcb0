package testrights

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// This file has the calls of a story that publish, edit, read and delete messages.

func (s *story) send(m *message, stored bool) {
	m.stored, m.from = stored, pick(s.random, []string{"", s.accounts[0].name, s.accounts[1].name})
	send := pushdapi.Send{User: m.user, Group: m.group, From: m.from, Class: "stored"}
	if !stored {
		send.Class = pick(s.random, []string{"normal", "normal", "volatile"})
		m.retained = m.group != "" && s.random.IntN(3) == 0
		send.Retain = m.retained
	}
	if s.random.IntN(3) == 0 {
		send.EventTime = time.Now().Add(-2 * time.Second).UnixMilli()
	}
	m.name = s.nextName()
	m.id, m.first = m.name, m
	send.ID, send.Data = m.id, strconv.AppendQuote(nil, m.name)
	s.step(func() { s.publish(m) }, "publish %s from %q, %s, event_time %d, retain %t", describe(m), m.from, send.Class, send.EventTime, send.Retain)
	confirmed := true
	s.retry(func(ctx context.Context, n Node) error {
		r, err := n.API.Send(ctx, send)
		if err == nil && stored && r.Stored+r.Dropped["duplicate"] == 0 {
			err = errors.New("the message is not stored")
		}
		confirmed = confirmed && err == nil && r.Pending == 0 && len(r.Dropped) == 0
		s.log("%s responds: %+v %v", n.Name, r, err)
		if !stored {
			return nil
		}
		return err
	})
	s.step(func() {
		m.underWay = stored || !confirmed || s.run.hasFault()
		m.doubtful = !confirmed
		if !stored && !confirmed {
			s.forEach(func(p *phone) { delete(p.debts, m) })
		}
	}, "")
}

func (s *story) land() {
	lands := func(m *message) bool { return m.underWay && !m.doubtful }
	if s.run.hasFault() || !slices.ContainsFunc(s.messages, lands) {
		return
	}
	if err := s.run.witness.await(); err != nil {
		s.fail("stored messages do not reach all nodes: %v", err)
	}
	s.step(func() {
		for _, m := range s.messages {
			m.underWay = m.underWay && m.doubtful
		}
	}, "")
}

// editOne replaces a recent stored message, which may be deleted or beyond the limit.
func (s *story) editOne() {
	first := s.pickRecent(func(m *message) bool { return m.stored })
	if first == nil || s.run.LastRelease {
		return
	}
	edit := &message{name: s.nextName(), id: first.id, user: first.user, group: first.group, from: first.from, stored: true, first: first}
	s.step(func() { s.publish(edit) }, "edit %s, which makes %s", describe(first), edit.name)
	found, attempts := false, 0
	s.retry(func(ctx context.Context, n Node) error {
		attempts++
		_, err := n.API.Send(ctx, pushdapi.Send{User: edit.user, Group: edit.group, ID: edit.id, Replace: true, Data: strconv.AppendQuote(nil, edit.name)})
		s.log("%s responds: %v", n.Name, err)
		found = err == nil
		if refusal, ok := errors.AsType[*pushdapi.Error](err); ok && refusal.Code == "not_found" {
			return nil
		}
		return err
	})
	s.step(func() {
		edit.doubtful = attempts > 1
		switch {
		case found && first.deletedAt != 0:
			s.fail("leak: %s can be edited, although it was deleted", first.name)
		case found:
			s.replace(edit)
		case first.isKept():
			s.fail("loss: %s cannot be edited", first.name)
		case edit.doubtful: // an earlier attempt may have replaced the message
			s.forEach(func(p *phone) {
				maps.DeleteFunc(p.debts, func(m *message, _ *debt) bool { return m.first == first })
			})
		default:
			edit.deletedAt = -1
		}
	}, "")
}

// readPage checks the newest messages of a name, as its back end sees them.
func (s *story) readPage(page pushdapi.Page) {
	if s.run.LastRelease {
		return
	}
	page.N = 1 + s.random.IntN(MessagesMax)
	var names []string
	s.retry(func(ctx context.Context, n Node) error {
		got, err := n.API.Page(ctx, page)
		for i := 0; err == nil && i < len(got.Messages); i++ {
			var m struct{ Data string }
			err = json.Unmarshal(got.Messages[i], &m)
			names = append(names, m.Data)
		}
		return err
	})
	s.step(func() {
		if problem := s.checkPage(page.User, page.Group, page.N, names); problem != "" {
			s.fail("the newest %d of %s%s are %q: %s", page.N, page.User, page.Group, names, problem)
		}
	}, "read %q", names)
}

func (s *story) nextName() string { return "m" + strconv.Itoa(len(s.messages)+1) }

// pickRecent returns the first version of one of the last messages, or nil.
func (s *story) pickRecent(which func(*message) bool) *message {
	all := slices.DeleteFunc(slices.Clone(s.messages), func(m *message) bool { return m.first != m || m.deletes != nil || !which(m) })
	if len(all) == 0 {
		return nil
	}
	return pick(s.random, all[max(0, len(all)-4):])
}

// announce must precede a deletion. The frames of a deletion in a fault may wait for a sweep.
func (s *story) announce(which func(*message) bool) {
	if !s.run.LastRelease && !s.run.hasFault() {
		s.step(func() { s.oweDeletions(which) }, "")
	}
}

func (s *story) deleteMessages(d pushdapi.Deletion, which func(*message) bool) {
	s.announce(which)
	s.call(fmt.Sprintf("delete %+v", d), func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		deleted, err := api.Delete(ctx, d)
		return deleted.UnansweredNodes, err
	}, func(revocation) { s.delete(which) })
}

func (s *story) deleteMessage(m *message) {
	s.deleteMessages(pushdapi.Deletion{User: m.user, Group: m.group, ID: m.id}, func(o *message) bool { return o.id == m.id })
}

func (s *story) deleteOne() {
	if m := s.pickRecent(func(*message) bool { return true }); m != nil {
		s.deleteMessage(m)
	}
}

func (s *story) deleteAll(a *account, group string) {
	d := pick(s.random, []pushdapi.Deletion{{User: a.name}, {Group: group}, {Prefix: s.prefix}})
	d.All = true
	s.deleteMessages(d, func(m *message) bool { return d.Prefix != "" || m.user == d.User && m.group == d.Group })
}

// showProgress stores more messages than the limit allows, and deletes each before the next.
func (s *story) showProgress(to message) {
	for i := 0; i <= MessagesMax && !s.run.hasFault(); i++ {
		m := to
		s.send(&m, true)
		s.deleteMessage(&m)
	}
}
