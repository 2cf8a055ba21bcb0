package broker

import (
	"context"
	"errors"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// The methods in this file see and change only this node's connections, apart from Follow, which writes to the
// store. Package api repeats a request on the other nodes.

// User describes a user's connections.
func (p *Broker) User(u string) pushdapi.UserInfo {
	info := pushdapi.UserInfo{User: u, Sessions: []pushdapi.UserConn{}, DroppedBy: p.Refused(u),
		BarredSeconds: p.Router.Revocations.BarredFor(u).Seconds()}
	if log := p.Router.Logs.Users.Of([]byte(u)); log.Status().Active {
		info.Replay = log.Len()
		if p.Fleet != nil {
			info.Standby = p.Fleet.StandbyOf(u)
		}
	}
	for _, h := range p.Router.Connections(u) {
		row, err := pushdapi.UserConn{ConnRow: pushdapi.ConnRow{Conn: h.String(), User: u}}, error(nil)
		if p.Sessions != nil {
			row, err = p.Sessions.Describe(h)
		}
		switch {
		case err == nil:
			info.Sessions = append(info.Sessions, row)
		case !errors.Is(err, ErrGone):
			info.Unanswered++
		}
	}
	info.Online = info.Connections() > 0 || p.Router.Present(u)
	return info
}

// Users returns a page of the users whose names have a prefix. The cursor is 0 for the first page, and next is 0
// after the last.
func (p *Broker) Users(prefix string, cursor uint64) (users []string, next uint64) {
	users, next = p.Router.Roll(prefix, cursor)
	return slices.DeleteFunc(users, push.IsTestUser), next
}

// Kick closes a user's connections.
func (p *Broker) Kick(user string) pushdapi.Kicked {
	return p.kickEach(user, func(h push.Handle) error { return p.Sessions.Kick(h, push.CloseKicked) })
}

// Reconnect closes a user's connections, and asks their clients to resume.
func (p *Broker) Reconnect(user string) {
	p.kickEach(user, func(h push.Handle) error { return p.Sessions.Kick(h, push.CloseDrain) })
}

// kickEach calls kick with each connection of a user, and counts the results.
func (p *Broker) kickEach(user string, kick func(push.Handle) error) pushdapi.Kicked {
	var k pushdapi.Kicked
	for _, h := range p.Router.Connections(user) {
		err := ErrGone
		if p.Sessions != nil {
			err = kick(h)
		}
		switch {
		case err == nil:
			k.Kicked++
		case !errors.Is(err, ErrGone):
			k.Unanswered++
		}
	}
	return k
}

// SendOrders makes sure that entries reach the nodes that have not responded to the back end's request.
func (p *Broker) SendOrders(entries []revocation.Entry, unanswered []string) {
	if p.Fleet != nil && len(unanswered) > 0 {
		p.Fleet.SendOrders(entries, unanswered)
	}
}

// Revoke applies a revocation to the user's connections, unless a later entry has replaced it. The result counts the
// connections that were closed, or have left the group.
func (p *Broker) Revoke(e revocation.Entry) pushdapi.Kicked {
	if e.Effect != revocation.Revoked || p.Router.Revocations.Superseded(e) {
		return pushdapi.Kicked{}
	}
	return p.kickEach(e.User, func(h push.Handle) error { return p.Sessions.Revoke(h, e) })
}

// AddMember adds the user's connections to the group of an addition, unless a later entry has replaced it.
func (p *Broker) AddMember(e revocation.Entry) (m pushdapi.Moved) {
	if p.Sessions == nil || p.Router.Revocations.Superseded(e) {
		return m
	}
	for _, h := range p.Router.Sessions(e.User) { // an alias gives no rights
		refused, err := p.Sessions.Move(h, e.Subject, true)
		switch {
		case errors.Is(err, ErrGone):
		case err != nil:
			m.Unanswered++
		case refused == nil:
			m.Connections++
		default:
			m.Refused = refused.Error()
		}
	}
	if m.Connections == 0 {
		return m
	}
	p.awaitStored(e.Subject)
	if !p.announce(e.Subject) {
		m.Connections, m.Unanswered = 0, m.Unanswered+m.Connections
	}
	return m
}

// Members returns the number of connections of each user in a group. The error is that of ctx.
func (p *Broker) Members(ctx context.Context, group string) (map[string]int, error) {
	if p.Sessions == nil {
		return nil, nil
	}
	return p.Sessions.Members(ctx, group)
}

// HasStore reports whether the fleet has a message store. It is true while this node cannot know, and before it has
// reached the store.
func (p *Broker) HasStore() bool {
	return p.Inbox != nil && (p.Inbox.Keeps() || p.ExpectsStore != nil && p.ExpectsStore())
}

// Follow adds durable subscriptions or removes them, and returns all groups that the user follows. It needs a store.
// The error is store.ErrFollows or store.ErrUnavailable.
func (p *Broker) Follow(ctx context.Context, user string, groups []string, in bool) ([]string, error) {
	all, err := p.Inbox.Follow(ctx, user, groups, in)
	if err == nil {
		p.Joined(user)
	}
	return all, err
}

// RefreshFollows waits until a user's connections reflect a Follow on another node.
func (p *Broker) RefreshFollows(ctx context.Context, user string) error {
	if len(p.Router.Sessions(user)) == 0 {
		return nil
	}
	_, err := p.Follow(ctx, user, nil, false) // changes nothing, and waits until this node is up to date
	return err
}

// Joined waits until a user's connections on this node get the messages to the groups that the user follows.
func (p *Broker) Joined(user string) {
	all := p.Router.Sessions(user)
	if len(all) == 0 || p.Sessions == nil {
		return
	}
	for _, h := range all {
		_, _ = p.Sessions.Describe(h) // returns after the loop has run all earlier tasks
	}
	p.announce(p.Inbox.Follows(user)...)
}
