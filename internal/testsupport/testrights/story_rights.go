package testrights

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// This file has the calls of a story that give and take rights.

// gainRight first lets the messages so far reach all nodes, unless a fault prevents that.
func (s *story) gainRight(a *account, group string, change func(*right), format string, args ...any) {
	s.land()
	s.step(func() {
		s.gain(a.user, group)
		change(a.rights[group])
	}, format, args...)
}

func (s *story) grant(a *account, group string) {
	kind := cmp.Or(a.rights[group].token, tokenKind(1+s.random.IntN(2)))
	s.gainRight(a, group, func(r *right) { r.token = kind }, "issue tokens of kind %d to %s for %s", kind, a.name, group)
}

// assigned must follow an addition or a follow. Both lift a removal, so that earlier tokens count again.
func (s *story) assigned(a *account, group string) {
	if a.removals[group] != (revocation{}) {
		a.rights[group].earlierTokens = true
	}
	delete(a.removals, group)
	for _, p := range a.phones {
		p.member[group] = p.hasPosition
	}
}

func (s *story) add(a *account, group string) {
	s.gainRight(a, group, func(r *right) { r.added = true }, "")
	s.call("add "+a.name+" to "+group, func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		moved, err := api.AddMember(ctx, group, a.name)
		return moved.UnansweredNodes, cmp.Or(err, unansweredLoops(moved.Unanswered))
	}, func(revocation) { s.assigned(a, group) })
}

func (s *story) follow(a *account, group string) {
	wasFollowed := a.rights[group].followed
	s.gainRight(a, group, func(r *right) { r.followed = true }, "")
	s.call("let "+a.name+" follow "+group, func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		follows, err := api.Follow(ctx, a.name, group)
		return follows.UnansweredNodes, err
	}, func(revocation) {
		s.assigned(a, group)
		r := a.rights[group]
		r.partlyFollowed = s.run.hasFault() || r.partlyFollowed && wasFollowed
		for _, p := range a.phones {
			p.unrecorded = p.unrecorded || r.partlyFollowed
		}
	})
}

func (s *story) unfollow(a *account, group string) {
	r := a.rights[group]
	if !r.followed {
		return
	}
	s.step(func() { s.lose(a.user, group, false) }, "")
	s.call("end the follow of "+group+" by "+a.name, func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		follows, err := api.Unfollow(ctx, a.name, group)
		return follows.UnansweredNodes, err
	}, func(revocation) {
		r.followed = false
		s.lose(a.user, group, false)
	})
}

// stopIssuing precedes the call that refuses the earlier tokens.
func (s *story) stopIssuing(a *account, groups ...string) {
	s.step(func() {
		for _, group := range groups {
			r := a.rights[group]
			r.token, r.earlierTokens = noToken, r.earlierTokens || r.token != noToken
		}
	}, "")
}

// mayReuseToken reports whether a library may still have a token for a group that is dated after a call. No node can tell
// such a token from a new one. The client of this package signs a new token for each request.
func (s *story) mayReuseToken(a *account, group string, call revocation) bool {
	return !s.run.judgesLogins() && slices.ContainsFunc(a.postdated, func(t *token) bool {
		return !call.refuses(t) && (t.Join == group || slices.Contains(t.Groups, group))
	})
}

func (s *story) remove(a *account, group string) {
	s.stopIssuing(a, group)
	s.call("remove "+a.name+" from "+group, func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		moved, err := api.RevokeGroup(ctx, group, a.name, false)
		return moved.UnansweredNodes, cmp.Or(err, unansweredLoops(moved.Unanswered))
	}, func(call revocation) {
		*a.rights[group], a.removals[group] = right{earlierTokens: s.mayReuseToken(a, group, call)}, call
		s.lose(a.user, group, false)
	})
}

// changeRights mostly takes a group away.
func (s *story) changeRights(a *account, group string) {
	if s.random.IntN(4) > 0 {
		s.stopIssuing(a, group)
	}
	s.call("revoke the tokens of "+a.name, func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		kicked, err := api.RevokeTokens(ctx, a.name, false)
		return kicked.UnansweredNodes, cmp.Or(err, unansweredLoops(kicked.Unanswered))
	}, func(call revocation) {
		a.tokens = call
		for group, r := range a.rights {
			r.earlierTokens = s.mayReuseToken(a, group, call)
		}
		s.voidTokens(a)
	})
}

// voidTokens applies a change of rights or a ban. Neither ends a follow.
func (s *story) voidTokens(a *account) {
	for group, r := range a.rights {
		if !r.followed {
			s.lose(a.user, group, r.token != noToken || r.added)
		}
	}
	s.excuse([]*user{a.user}, func(m *message, d *debt) bool { return m.group != "" && !d.byFollow })
	for _, p := range a.phones {
		p.unproven = true
	}
}

// banOrLift bans a user for an hour or for a moment, or lifts their ban.
func (s *story) banOrLift(a *account) {
	const moment = 20 * time.Millisecond
	length := pick(s.random, []time.Duration{moment, time.Hour})
	if a.bannedAt != 0 {
		length = 0
		s.step(func() { a.bannedAt, a.ban = 0, revocation{} }, "")
	}
	s.call(fmt.Sprint("ban ", a.name, " for ", length), func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		kicked, err := api.BarUser(ctx, a.name, length)
		return kicked.UnansweredNodes, cmp.Or(err, unansweredLoops(kicked.Unanswered))
	}, func(call revocation) {
		if length > 0 {
			a.ban = call
			s.voidTokens(a)
		}
		if length > moment {
			a.bannedAt = s.now
		}
	})
	if length == moment {
		time.Sleep(moment)
	}
}

// erase erases a user by name, or by a prefix. Their devices are then set up anew.
func (s *story) erase(a *account) {
	byPrefix := s.random.IntN(2) == 0 && !s.run.LastRelease
	s.land()
	s.stopIssuing(a, s.groups...)
	s.announce(func(m *message) bool { return m.from == a.name && m.user != a.name })
	s.call(fmt.Sprint("erase ", a.name, ", by prefix: ", byPrefix), func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		erase := func() (pushdapi.Erased, error) { return api.Erase(ctx, a.name) }
		if byPrefix {
			erase = func() (pushdapi.Erased, error) { return api.ErasePrefix(ctx, a.name[:len(a.name)-1]) }
		}
		erased, err := erase()
		return erased.UnansweredNodes, err
	}, func(call revocation) {
		a.tokens, a.erasedAt, a.removals = call, s.now, map[string]revocation{}
		for group, r := range a.rights {
			*r = right{}
			s.lose(a.user, group, false)
		}
		s.delete(func(m *message) bool { return m.user == a.name || m.from == a.name })
	})
	for _, p := range a.phones {
		if !s.run.isAway(p.node) { // the node that is away has yet to close the connection
			s.replaceClient(p)
		}
		s.step(func() { p.hasPosition, p.debts = false, map[*message]*debt{} }, "")
	}
}

func unansweredLoops(n int) error {
	if n > 0 {
		return errors.New("an event loop has not responded")
	}
	return nil
}
