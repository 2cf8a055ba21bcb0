// Package webhooks connects a node's event feeds to their back ends, and to the presence of its users.
package webhooks

import (
	"bytes"
	"maps"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// Targets gives the feeds their back ends. A shadow and a drill have none, because they let nothing out.
type Targets struct {
	feeds  *events.Feeds
	silent bool
	own    map[string]events.Target // of the node's own configuration, by application
}

// Open gives the feeds the back ends of the node's own configuration.
func Open(cfg *config.Config, feeds *events.Feeds) (*Targets, error) {
	t := &Targets{feeds: feeds, silent: cfg.Shadow || cfg.Drill, own: map[string]events.Target{}}
	if t.silent {
		return t, nil
	}
	for app, c := range cfg.BackEnds() {
		target, err := events.Target{URL: c.URL, SecretFile: c.SecretFile, HeadersFile: c.HeadersFile}.Load()
		if err != nil {
			return nil, err
		}
		t.own[app] = target
	}
	feeds.Replace(t.own)
	return t, nil
}

// Apply adds the back ends of the items, which take precedence.
func (t *Targets) Apply(items *distributed.Items) {
	if t.silent {
		return
	}
	targets := maps.Clone(t.own)
	if target := items.Webhook.Get(); target.URL != "" {
		targets[""] = target
	}
	maps.Copy(targets, items.Apps.Get())
	maps.DeleteFunc(targets, func(_ string, target events.Target) bool { return target.URL == "" })
	t.feeds.Replace(targets)
}

// Presence passes the presence of users and groups to the feeds. It implements fleet.OnlineUsers.
type Presence struct {
	Feeds  *events.Feeds
	Router *router.Router
}

// Turn is router.Config.Turn. It keeps the users of pushctl check from the back ends.
func (p *Presence) Turn(group bool, name []byte, present bool) {
	if group || !bytes.HasPrefix(name, []byte(pushdapi.CheckUserPrefix)) {
		p.Feeds.Turn(group, name, present)
	}
}

// Each implements fleet.OnlineUsers.
func (p *Presence) Each(f func(user string)) {
	p.Router.Connected(func(user string) {
		if p.Feeds.Of(user) != nil {
			f(user)
		}
	})
	for _, feed := range p.Feeds.All() {
		for _, user := range feed.Leaving() {
			f(user)
		}
	}
}

// Report implements fleet.OnlineUsers.
func (p *Presence) Report(user string, online bool, order uint64) {
	if feed := p.Feeds.Of(user); feed != nil {
		feed.InFleet(user, online, order)
	}
}
