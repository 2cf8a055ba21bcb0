package testrights

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// story is the calls of one seed. All its names begin with its own prefix, so stories can share a fleet. One goroutine
// makes the calls. A new right enters the model before its call, and the end of a right afterwards.
type story struct {
	run      *run
	seed     uint64
	random   *rand.Rand
	prefix   string
	groups   []string
	accounts []*account

	mu sync.Mutex
	model

	logMu   sync.Mutex
	lines   []string
	failure string
}

// account is a user of the model, with the calls that apply to their tokens.
type account struct {
	*user
	phones      []*phone
	tokens, ban revocation // tokens includes erasures
	removals    map[string]revocation
}

func newStory(r *run, seed uint64) *story {
	prefix := fmt.Sprint("s", seed, ":")
	s := &story{run: r, seed: seed, random: rand.New(rand.NewPCG(seed, 1)), prefix: prefix, groups: []string{prefix + "hall", prefix + "room"}}
	for _, name := range []string{"ann", "bob"} {
		a := &account{user: &user{name: prefix + name, rights: map[string]*right{}}, removals: map[string]revocation{}}
		for _, group := range s.groups {
			a.rights[group] = &right{token: tokenKind(s.random.IntN(3))}
		}
		for _, kind := range []string{"phone", "laptop"} {
			p := &phone{device: &device{user: a.user}, name: name + "'s " + kind, story: s, account: a, issuer: r.issuers[0]}
			s.replaceClient(p)
			a.phones, a.devices = append(a.phones, p), append(a.devices, p.device)
		}
		s.accounts, s.users = append(s.accounts, a), append(s.users, a.user)
	}
	return s
}

// replaceClient leaves a device as it is after its first installation.
func (s *story) replaceClient(p *phone) {
	if p.client != nil {
		p.client.Leave()
	}
	p.client = s.run.newClient(p, s.random)
	s.mu.Lock()
	defer s.mu.Unlock()
	p.hasPosition, p.debts = false, map[*message]*debt{}
	p.member, p.knows, p.doubted = map[string]bool{}, map[string]bool{}, map[string]bool{}
}

func (s *story) log(format string, args ...any) {
	s.logMu.Lock()
	defer s.logMu.Unlock()
	s.lines = append(s.lines, time.Now().Format("05.000 ")+fmt.Sprintf(format, args...))
}

// fail keeps the first failure, which ends the story.
func (s *story) fail(format string, args ...any) {
	s.log("FAILURE "+format, args...)
	s.logMu.Lock()
	defer s.logMu.Unlock()
	s.failure = cmp.Or(s.failure, fmt.Sprintf(format, args...))
}

func (s *story) failed() bool {
	s.logMu.Lock()
	defer s.logMu.Unlock()
	return s.failure != ""
}

// step changes the model at a new time.
func (s *story) step(change func(), format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now++
	if format != "" {
		s.log("* "+format, args...)
	}
	change()
}

// retry repeats a call on random nodes until it succeeds, as a back end does.
func (s *story) retry(call func(context.Context, Node) error) {
	if err := s.run.retry(call); err != nil {
		s.fail("a call keeps failing: %v", err)
	}
}

// call makes a call that takes something back, and then changes the model. The call must reach all nodes that run.
func (s *story) call(what string, call func(context.Context, *pushdapi.Client) (unanswered []string, err error), change func(revocation)) {
	s.log("* %s", what)
	r := revocation{began: time.Now()}
	s.retry(func(ctx context.Context, n Node) error {
		unanswered, err := call(ctx, n.API)
		if missing := slices.DeleteFunc(unanswered, s.run.isAway); err == nil && len(missing) > 0 {
			err = fmt.Errorf("no response from %v", missing)
		}
		s.log("%s responds: %v", n.Name, err)
		return err
	})
	r.ended = time.Now()
	time.Sleep(time.Millisecond) // the signers cut iat off at milliseconds
	s.step(func() { change(r) }, "")
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// begin connects all devices.
func (s *story) begin() {
	for _, a := range s.accounts {
		for _, p := range a.phones {
			s.join(p)
		}
	}
}

// join connects a device, and subscribes to the groups for which the back end has subscription tokens.
func (s *story) join(p *phone) {
	if !p.connect() {
		return
	}
	for _, group := range s.groups {
		if p.user.rights[group].token == bySubscriptionToken {
			p.subscribe(group)
		}
	}
}

// act makes one random call. Most calls concern one user and one group, so that they meet.
func (s *story) act() {
	favored := func() int { return max(0, s.random.IntN(4)-2) }
	a, group := s.accounts[favored()], s.groups[favored()]
	p := a.phones[favored()]
	actions := []struct {
		weight int
		do     func()
	}{
		{24, func() { s.send(&message{group: group}, s.random.IntN(3) > 0) }},
		{6, func() { s.send(&message{user: a.name}, s.random.IntN(2) > 0) }},
		{9, func() { s.step(func() {}, "%s leaves", p.name); p.client.Leave() }},
		{9, func() { p.connect() }},
		{5, func() { s.join(p) }},
		{3, func() { p.subscribe(group) }},
		{3, func() { p.unsubscribe(group) }},
		{3, func() { p.use(pick(s.random, s.run.issuers)) }},
		{2, p.settle},
		{7, func() { s.grant(a, group); s.join(p) }},
		{2, func() { s.add(a, group) }},
		{3, func() { s.follow(a, group) }},
		{2, func() { s.unfollow(a, group) }},
		{4, func() { s.remove(a, group) }},
		{4, func() { s.changeRights(a, group) }},
		{2, func() { s.banOrLift(a) }},
		{1, func() { s.erase(a) }},
		{5, s.deleteOne},
		{1, func() { s.deleteAll(a, group) }},
		{1, func() { s.showProgress(pick(s.random, []message{{group: group}, {user: a.name}})) }},
	}
	sum := 0
	for _, action := range actions {
		sum += action.weight
	}
	n := s.random.IntN(sum)
	for _, action := range actions {
		if n -= action.weight; n < 0 {
			action.do()
			return
		}
	}
}

func (s *story) send(m *message, stored bool) {
	m.stored, m.from = stored, pick(s.random, []string{"", s.accounts[0].name, s.accounts[1].name})
	send := pushdapi.Send{User: m.user, Group: m.group, From: m.from, Data: []byte("1"), Class: "stored"}
	if !stored {
		send.Class = pick(s.random, []string{"normal", "normal", "volatile"})
	}
	if s.random.IntN(3) == 0 {
		send.EventTime = time.Now().Add(-2 * time.Second).UnixMilli()
	}
	m.id = "m" + strconv.Itoa(len(s.messages)+1)
	send.ID = m.id
	s.step(func() { s.publish(m) }, "publish %s from %q, %s, event_time %d", describe(m), m.from, send.Class, send.EventTime)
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

func (s *story) forEach(f func(*phone)) {
	for _, a := range s.accounts {
		for _, p := range a.phones {
			f(p)
		}
	}
}

// gainRight first lets the messages so far reach all nodes, unless a fault prevents that.
func (s *story) gainRight(a *account, group string, change func(*right), format string, args ...any) {
	s.land()
	s.step(func() {
		s.gain(a.user, group)
		change(a.rights[group])
	}, format, args...)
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

func (s *story) remove(a *account, group string) {
	s.stopIssuing(a, group)
	s.call("remove "+a.name+" from "+group, func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		moved, err := api.RevokeGroup(ctx, group, a.name, false)
		return moved.UnansweredNodes, cmp.Or(err, unansweredLoops(moved.Unanswered))
	}, func(call revocation) {
		*a.rights[group], a.removals[group] = right{}, call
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
		for _, r := range a.rights {
			r.earlierTokens = false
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
	byPrefix := s.random.IntN(2) == 0 && !s.run.WithoutPrefixErasure
	s.land()
	s.stopIssuing(a, s.groups...)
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

func (s *story) deleteMessages(d pushdapi.Deletion, which func(*message) bool) {
	s.call(fmt.Sprintf("delete %+v", d), func(ctx context.Context, api *pushdapi.Client) ([]string, error) {
		deleted, err := api.Delete(ctx, d)
		return deleted.UnansweredNodes, err
	}, func(revocation) { s.delete(which) })
}

func (s *story) deleteMessage(m *message) {
	s.deleteMessages(pushdapi.Deletion{User: m.user, Group: m.group, ID: m.id}, func(o *message) bool { return o == m })
}

func (s *story) deleteOne() {
	if recent := s.messages[max(0, len(s.messages)-4):]; len(recent) > 0 {
		s.deleteMessage(pick(s.random, recent))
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

// restored follows the restore of a backup, which loses the later messages and follows.
func (s *story) restored() {
	s.step(func() { s.excuse(s.users, func(*message, *debt) bool { return true }) }, "the store is restored")
	for _, a := range s.accounts {
		for _, group := range s.groups {
			if a.rights[group].followed {
				s.follow(a, group)
			}
		}
		for _, p := range a.phones {
			s.step(func() { p.unproven = true }, "")
		}
	}
}

// end lifts the bans, and lets each device get what it is owed. A last message to each name shows what else it is sent.
func (s *story) end() {
	for _, a := range s.accounts {
		if a.bannedAt != 0 {
			s.banOrLift(a)
		}
	}
	s.forEach(func(p *phone) {
		p.use(s.run.issuers[0])
		p.connect()
	})
	s.forEach((*phone).settle)
	for _, group := range s.groups {
		s.send(&message{group: group}, true)
	}
	s.forEach((*phone).settle)
}

func unansweredLoops(n int) error {
	if n > 0 {
		return errors.New("an event loop has not responded")
	}
	return nil
}
