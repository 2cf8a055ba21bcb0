package testrights

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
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

	openAnswers []*message // the text so far of each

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
	postdated   []*token // that are dated after their signing, but within the leeway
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
	p.hasPosition, p.debts, p.shows = false, map[*message]*debt{}, map[*message]bool{}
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
		{5, s.editOne},
		{5, func() { s.streamAnswer(group) }},
		{3, func() { s.readPage(pick(s.random, []pushdapi.Page{{Group: group}, {User: a.name}})) }},
		{2, func() { p.readHistory(group) }},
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

func (s *story) forEach(f func(*phone)) {
	for _, a := range s.accounts {
		for _, p := range a.phones {
			f(p)
		}
	}
}

// restored follows the restore of a backup, which loses the later messages and follows.
func (s *story) restored() {
	s.step(func() {
		s.excuse(s.users, func(*message, *debt) bool { return true })
		for _, m := range s.messages {
			m.mayBeGone = m.mayBeGone || m.user != "" // unless it was in the backup, or not acknowledged
		}
	}, "the store is restored")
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
