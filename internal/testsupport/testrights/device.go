package testrights

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// phone is a device of the model with its client. It implements App.
type phone struct {
	*device
	name    string
	story   *story
	account *account
	client  Client
	node    string // of the latest connection

	issuer Issuer
	token  *token // the latest connection token
	cached bool   // the issuer gives it again
	pass   *token // the latest subscription token
}

func (p *phone) Log(format string, args ...any) { p.story.log(p.name+" "+format, args...) }

func (p *phone) Token(group string) string {
	s := p.story
	s.mu.Lock()
	defer s.mu.Unlock()
	grant, issued := Grant{User: p.user.name, Join: group}, &p.pass
	switch {
	case group == "" && p.cached:
		return p.token.text
	case group == "":
		grant.Groups = slices.DeleteFunc(slices.Clone(s.groups), func(g string) bool { return p.user.rights[g].token != byClaim })
		issued, p.cached = &p.token, p.issuer.Caches
	case p.user.rights[group].token != bySubscriptionToken:
		p.pass = nil
		return ""
	}
	t, err := p.issuer.issue(grant)
	if err != nil {
		s.fail("%s cannot sign: %v", p.issuer.Name, err)
		return ""
	}
	*issued = t
	if t.iat.After(t.signedAt.Add(time.Second)) && !t.isFromTheFuture() {
		p.account.postdated = append(p.account.postdated, t)
	}
	if group != "" && !p.admits(t) {
		p.doubted[group] = true
		p.excuseGroup(group)
	}
	return t.text
}

func (p *phone) Message(name string) {
	s := p.story
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.messages, func(m *message) bool { return m.name == name })
	if i < 0 {
		s.fail("%s gets the unknown message %s", p.name, name)
		return
	}
	if why := s.forbids(p.device, s.messages[i]); why != "" {
		s.fail("leak: %s gets %s, although %s", p.name, name, why)
	}
	if !s.messages[i].readers[p.user] {
		s.run.earlier.Add(1)
	}
	delete(p.debts, s.messages[i])
	p.shows[s.messages[i].first] = true
	p.knows[s.messages[i].group] = true
	s.run.received.Add(1)
}

func (p *phone) Deleted(to, id string) {
	p.story.mu.Lock()
	defer p.story.mu.Unlock()
	maps.DeleteFunc(p.debts, func(m *message, _ *debt) bool {
		return m.deletes != nil && m.user+m.group == to && (id == "" || id == m.id)
	})
}

// readHistory asks for earlier messages. A page must show none that the device may not get.
func (p *phone) readHistory(group string) {
	client, ok := p.client.(*socket)
	if !ok || !client.Connected() || p.story.run.isAway(p.node) {
		return
	}
	ctx, cancel := context.WithTimeout(p.story.run.ctx, attemptMax)
	defer cancel()
	if client.readHistory(ctx, group) != nil {
		client.Leave()
	}
}

func (p *phone) Gap(group, reason string) {
	p.story.mu.Lock()
	defer p.story.mu.Unlock()
	if reason == "groups" { // a library has rejoined the group late, because it lacked a subscription token
		p.excuseGroup(group)
	}
	p.gap(group, group != "" && (reason == "removed" || reason == "forbidden" || reason == "group"))
}

func (p *phone) excuseGroup(group string) {
	for m, debt := range p.debts {
		debt.excused = debt.excused || m.group == group && !debt.byFollow
	}
}

// verdict says whether a node must admit a token, or must refuse it. It can be neither.
func (p *phone) verdict(t *token) (admit, refuse bool) {
	a := p.account
	ban := a.ban
	if t.iat.IsZero() && t.Join == "" { // a ban ends on time for it
		ban = revocation{}
	}
	refuse = p.user.bannedAt != 0 || t.isFromTheFuture() || ban.refuses(t) && !t.iat.IsZero() || a.tokens.refuses(t)
	return !refuse && ban.spares(t) && a.tokens.spares(t), refuse
}

// admits reports whether a node must admit a subscription token.
func (p *phone) admits(t *token) bool {
	admit, _ := p.verdict(t)
	return admit && p.account.removals[t.Join].spares(t)
}

// connect opens a connection to a random node, and reports whether the node has admitted it.
func (p *phone) connect() (admitted bool) {
	s := p.story
	p.client.Leave()
	s.step(func() { p.openedAt = s.now }, "%s connects with %s", p.name, p.issuer.Name)
	var err error
	s.retry(func(ctx context.Context, n Node) error {
		p.node = n.Address
		p.Log("tries %s", n.Name)
		if err = p.client.Connect(ctx, n.Address); errors.Is(err, ErrRefused) {
			return nil
		}
		return err
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.token == nil {
		return false
	}
	switch admit, refuse := p.verdict(p.token); {
	case err == nil && refuse && s.run.judgesLogins():
		s.fail("leak: %s logs in with a token of %s", p.name, p.issuer.Name)
	case errors.Is(err, ErrRefused) && admit && s.run.judgesLogins():
		s.fail("lockout: %s cannot log in with a token of %s", p.name, p.issuer.Name)
	case err != nil:
		p.cached = false
	}
	if err != nil {
		return false
	}
	p.unrecorded = p.unproven || s.run.hasFault()
	p.unproven, p.hasPosition = false, true
	for group, r := range p.user.rights {
		claimed := slices.Contains(p.token.Groups, group) && r.token == byClaim && p.account.removals[group].spares(p.token)
		if r.token == byClaim && !claimed && !r.added && !r.followed { // an earlier login may have had a better token
			p.member[group] = false
			p.excuseGroup(group)
		}
		p.member[group] = p.member[group] || claimed || r.added || r.followed
		for m, debt := range p.debts {
			if m.group == group && !p.member[group] {
				if debt.seen = debt.seen || p.knows[group]; !debt.seen {
					delete(p.debts, m)
				}
			}
		}
		p.knows[group] = p.member[group]
	}
	return true
}

// subscribe joins a group, with a subscription token if the back end has one.
func (p *phone) subscribe(group string) {
	s := p.story
	if !p.client.Connected() || s.run.isAway(p.node) {
		return
	}
	s.step(func() { p.pass = nil }, "%s subscribes to %s", p.name, group)
	ctx, cancel := context.WithTimeout(s.run.ctx, attemptMax)
	defer cancel()
	err := p.client.Subscribe(ctx, group)
	if err != nil && !errors.Is(err, ErrRefused) {
		p.client.Leave()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.pass == nil {
		return
	}
	p.member[group] = p.member[group] || err == nil && !p.unproven
	p.knows[group] = p.knows[group] || err == nil
	p.unrecorded = p.unrecorded || s.run.hasFault()
	p.doubted[group] = p.doubted[group] && (err != nil || !p.admits(p.pass))
	if errors.Is(err, ErrRefused) && p.admits(p.pass) && !p.unproven && s.run.judgesLogins() {
		s.fail("lockout: %s cannot join %s with a token of %s", p.name, group, p.issuer.Name)
	}
}

// unsubscribe gives up what the device lacks of a group, unless its user follows the group.
func (p *phone) unsubscribe(group string) {
	s := p.story
	if !p.client.Connected() || s.run.isAway(p.node) {
		return
	}
	s.step(func() {
		if !p.user.rights[group].followed {
			p.member[group], p.knows[group] = false, false
			maps.DeleteFunc(p.debts, func(m *message, _ *debt) bool { return m.group == group })
		}
	}, "%s unsubscribes from %s", p.name, group)
	ctx, cancel := context.WithTimeout(s.run.ctx, attemptMax)
	defer cancel()
	if p.client.Unsubscribe(ctx, group) != nil {
		p.client.Leave()
	}
}

// settle connects the device with a good token if necessary, and waits until it has all that it is owed.
func (p *phone) settle() {
	s := p.story
	for began := time.Now(); !s.failed(); time.Sleep(min(50*time.Millisecond, time.Millisecond+time.Since(began)/4)) {
		s.mu.Lock()
		lacking, banned := p.lacks(), p.user.bannedAt != 0
		s.mu.Unlock()
		switch {
		case lacking == nil || banned || p.client.Connected() && s.run.isAway(p.node):
			return
		case time.Since(began) > s.run.Patience:
			s.fail("loss: %s has neither got %s, nor a gap that may stand for it", p.name, describe(lacking))
		case !p.client.Connected() && !p.connect():
			p.use(s.run.issuers[0])
		}
	}
}

func (p *phone) use(issuer Issuer) {
	p.story.mu.Lock()
	defer p.story.mu.Unlock()
	p.issuer, p.cached = issuer, false
}

func describe(m *message) string {
	class := "ordinary"
	if m.stored {
		class = "stored"
	}
	return fmt.Sprintf("%s (%s, to %s)", m.name, class, cmp.Or(m.user, m.group))
}
