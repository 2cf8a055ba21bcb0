package node

import "github.com/pushfleet/pushfleet/pushd/broker/events"

func (n *Node) buildEvents() (err error) {
	var inFleet func(user string, online bool) bool
	if n.cfg.Events.Fleet {
		inFleet = func(user string, online bool) bool { return n.fleet != nil && n.fleet.SetOnline(user, online) }
	}
	n.events = events.NewFeeds(events.Config{Node: n.cfg.NodeName, Epoch: n.epoch, Knobs: n.knobs.events, Log: n.log, Fleet: inFleet})
	if n.cfg.Shadow { // which lets nothing out
		return nil
	}
	n.backEnds = map[string]events.Target{}
	for app, c := range n.cfg.BackEnds() {
		if n.backEnds[app], err = (events.Target{URL: c.URL, SecretFile: c.SecretFile, HeadersFile: c.HeadersFile}).Load(); err != nil {
			return err
		}
	}
	n.events.Replace(n.backEnds)
	return nil
}

// onlineUsers is the part of fleetPresence for users.
type onlineUsers struct{ *Node }

func (n onlineUsers) Each(f func(user string)) {
	n.shared.Router.Connected(func(user string) {
		if n.events.Of(user) != nil {
			f(user)
		}
	})
	for _, feed := range n.events.All() {
		for _, user := range feed.Leaving() {
			f(user)
		}
	}
}

func (n onlineUsers) Report(user string, online bool, order uint64) {
	if f := n.events.Of(user); f != nil {
		f.InFleet(user, online, order)
	}
}
