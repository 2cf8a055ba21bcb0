package node

import (
	"log/slog"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/keeper/member"
	"github.com/pushfleet/pushfleet/keeper/store"
	"github.com/pushfleet/pushfleet/pushd/cluster/follow"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/converge"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/control/keepers"
	"github.com/pushfleet/pushfleet/pushd/control/preflight"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// openItems declares the configuration items and reads their files. Applications take effect before the
// rest of the node is built, because the last known good values may include their knobs.
func (n *Node) openItems() error {
	registry := n.knobs.registry
	if n.cfg.Keeper.Off() || n.cfg.JoinedShadow() {
		registry = knob.NewRegistry() // nobody can set an item, so the node does not list their knobs
	}
	n.items = distributed.New(distributed.Config{Registry: registry, Dir: filepath.Join(n.cfg.StateDir, "config"),
		Required: n.cfg.RequiredItems(), TLSHosts: n.cfg.TLSHosts(), Files: n.cfg.ItemFiles(), ReadFile: textfile.ReadRaw, Log: n.log,
		CheckApps: func(names []string) error { return n.knobs.queue.Apps.Fits(n.cfg.WithOwnApps(names)) }})
	n.items.OnChange(n.applyItems)
	n.preflight = &preflight.Checker{Node: &n.cfg, Life: n.life, Items: n.items, Listeners: n.listeners, StoreKnobs: n.knobs.inbox, Alone: n.member.Alone,
		HasLastRelease: n.hasLastRelease}
	return n.items.Open()
}

// useItems connects the items to the parts of the node, which must all exist.
func (n *Node) useItems() {
	items := n.items
	n.applyItems()
	if !n.cfg.Shadow {
		items.Pusher.Use(func(apps []*pusher.App) {
			if n.cfg.Drill {
				apps = withoutWebhooks(apps)
			}
			n.pusher.setApps(apps, n.shared.Router, n.loops)
		})
	}
	if n.tokens != nil {
		items.TokenKeys.Use(func(keys []auth.Key) { n.tokens.UseKeys(keys, items.TokenKeys.FromKeepers()) })
		items.TokenSecret.Use(n.tokens.UseSecret)
	}
	if n.shared.TLS != nil {
		items.Certificates.Use(n.shared.TLS.UseCertificates)
	}
	if n.shared.TLS != nil && n.cfg.Auth != nodeconfig.AuthNone && n.cfg.Auth != nodeconfig.AuthPusher {
		items.ClientCA.Use(func(text []byte) {
			roots, _ := tlsfile.Roots("", text) // nil without a text
			n.shared.TLS.UseClientCAs(roots)
		})
	}
	items.MarkServing()
}

func withoutWebhooks(apps []*pusher.App) (silent []*pusher.App) {
	for _, original := range apps {
		app := *original
		app.WebhookURL = ""
		silent = append(silent, &app)
	}
	return silent
}

// applyItems hands the items that have no files to the parts of the node that exist. Each part ignores an unchanged item.
func (n *Node) applyItems() {
	n.knobs.queue.Apps.Replace(n.cfg.WithOwnApps(n.items.AppNames()))
	n.knobs.router.Policies.SetTable(n.items.Groups.Get())
	if n.shared == nil {
		return
	}
	n.webhooks.Apply(n.items)
	n.shared.Networks.Allow.Set(n.items.Allow.Get())
	n.shared.Networks.Deny.Set(n.items.Deny.Get())
	if n.shared.TLS != nil {
		n.shared.TLS.SetChallenges(n.items.Challenges.Get())
	}
}

// buildKeepers puts the knob values that the node last held in force. Its hooks run only once the node has started.
func (n *Node) buildKeepers() (err error) {
	f := follow.Config{Registry: n.knobs.registry, Epoch: n.epoch, Peers: n.member.Peers(), Documents: n.items, Successor: n.heir != nil, Log: n.log,
		OnRevert: n.journal.Reverted, Vet: n.preflight.Change, Warn: n.preflight.Warnings, Lockouts: n.lockouts, ExhaustedQuota: n.quota.Exhausted,
		Health:  func() string { return n.drainer.Phase().String() },
		AddLoad: func(load map[string]float64) { n.converge.AddProgress(load) },
		Stats:   func() *pushdapi.Stats { return n.figures.LastStats() },
		GuardFigures: func() map[string]float64 {
			if s := n.figures.Last(); s != nil {
				return s.GuardFigures()
			}
			return nil
		},
		Figures: func() map[string]float64 {
			if s := n.figures.Last(); s != nil {
				return s.Figures
			}
			return nil
		},
		Tokens: n.bearers,
	}
	n.keepers, err = keepers.New(keepers.Config{Node: &n.cfg, Follow: f, OpenEmbedded: func() (follow.Member, error) { return openKeeper(&n.cfg, n.log) }})
	if err != nil {
		return err
	}
	n.member.SetFollower(n.keepers.Follower)
	return nil
}

// keeperID names the embedded keeper. It is not the node's name, which may change while the keeper's state stays.
const keeperID = "pushd"

func openKeeper(cfg *config.Config, log *slog.Logger) (follow.Member, error) {
	m, err := member.Open(member.Config{
		Store: store.Config{ID: keeperID, Dir: cfg.KeeperDir(), Listen: cfg.Keeper.Raft, Expect: 1},
		API:   []string{cfg.Keeper.API}, Socket: cfg.KeeperSocket(), Inside: cfg.NodeName, Log: log,
	})
	if err != nil { // a nil pointer would not be a nil interface
		return nil, err
	}
	return m, nil
}

// buildSettings prepares a node that has its own process and keepers to follow the fleet's start settings.
func (n *Node) buildSettings() {
	if n.keepers.Follower == nil || n.cfg.Shadow || n.cfg.FleetSettings.Reload == nil {
		return
	}
	n.converge = converge.New(converge.Config{Node: &n.cfg, Log: n.log,
		CheckListeners: func(next *config.Config) error { return n.listeners.Check(next, nil) },
		Delay: func() time.Duration {
			others, _ := n.member.Members()
			return converge.Turn(n.cfg.NodeName, others)
		},
		Item: func() ([]byte, uint64) {
			state := n.keepers.Follower.Session()
			if !state.Connected || !n.life.Serving() {
				return nil, 0
			}
			return n.items.Settings.Get(), state.Ack.Applied
		},
		Upgrade: func() error {
			_, err := n.Upgrade("the fleet's settings", func(string) {})
			return err
		}})
	n.preflight.Settings = n.converge
}

// lockouts is preflight.Usage.Lockouts. A node that does not serve has no clients to keep.
func (n *Node) lockouts(changes []knob.Change) []keeperapi.Refusal {
	if !n.life.Serving() {
		return nil
	}
	usage := preflight.Usage{Each: n.loops.EachUse, Groups: func() int64 { return n.shared.Router.Counts().Groups }}
	return usage.Lockouts(changes)
}
