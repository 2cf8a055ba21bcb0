package node

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api"
	backend "github.com/pushfleet/pushfleet/pushd/api/pusher"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/control/loops"
	"github.com/pushfleet/pushfleet/pushd/control/webhooks"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
)

// pusherParts are the parts that speak the Pusher protocol. They do nothing while apps is empty. The type implements
// fleet.OnlineUsers, because the subjects of its webhooks share that mechanism with the users.
type pusherParts struct {
	apps   pusher.Apps
	hooks  *backend.Webhooks
	counts *backend.Counts
	api    backend.API
	users  *webhooks.Presence // nil without --events-fleet
}

func (p *pusherParts) buildWebhooks(c backend.WebhookConfig, k events.Knobs) {
	c.Apps, c.BytesMax, c.RetryMax = &p.apps, k.Bytes.Get, k.Retry.Get
	p.hooks = backend.NewWebhooks(c)
}

// watch adds the webhooks to the router's configuration.
func (p *pusherParts) watch(routes *router.Config) {
	routes.MemberTurn = p.hooks.MemberTurn
	others := routes.Turn
	routes.Turn = func(group bool, name []byte, present bool) {
		others(group, name, present)
		if group && len(p.apps.All()) > 0 {
			p.hooks.GroupTurn(string(name), present)
		}
	}
}

// attach creates the HTTP API, and returns the protocol for clients.
func (p *pusherParts) attach(node string, server *api.Server, publish *broker.Broker, routes *router.Router) protocol.Dialect {
	p.counts = backend.NewCounts(backend.CountsConfig{Node: node, Apps: &p.apps, Others: server.Others,
		Sizes: routes.GroupSizes, Notify: publish.CountSender(), Hook: p.hooks.Add})
	p.api = backend.API{Apps: &p.apps, Broker: publish, Others: server.Others, Dropped: server.Dropped}
	return &pusher.Dialect{Apps: &p.apps, Hook: p.hooks.Add, Joined: p.counts.Joined}
}

func (p *pusherParts) setApps(next []*pusher.App, routes *router.Router, pool *loops.Pool) {
	for _, a := range next {
		routes.Presence.Watch(a.PresencePattern())
	}
	before := p.apps.All()
	p.apps.Set(next)
	if !slices.EqualFunc(before, next, func(a, b *pusher.App) bool { return a.Name == b.Name }) {
		pool.Each((*session.Table).CloseUnauthorized)
	}
}

// problem reports the first application that has a weak secret.
func (p *pusherParts) problem() *pushdapi.Problem {
	for _, a := range p.apps.All() {
		if a.HasWeakSecret() {
			return &pushdapi.Problem{Code: pushdapi.ProblemWeakSecret, Message: "the Pusher application " + a.Name +
				" has a short secret, and anyone who guesses it can publish and join private channels; add a secret from openssl rand -hex 20, switch the back end to it, and remove the short one"}
		}
	}
	return nil
}

// Each implements fleet.OnlineUsers.
func (p *pusherParts) Each(f func(name string)) {
	for _, subject := range p.hooks.Subjects() {
		f(subject)
	}
	if p.users != nil {
		p.users.Each(f)
	}
}

// Report implements fleet.OnlineUsers.
func (p *pusherParts) Report(name string, present bool, order uint64) {
	if backend.IsSubject(name) {
		p.hooks.Report(name, present)
	} else if p.users != nil {
		p.users.Report(name, present, order)
	}
}
