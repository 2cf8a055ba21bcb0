package node

import (
	"context"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/control/erase"
	"github.com/pushfleet/pushfleet/pushd/control/maintain"
	"github.com/pushfleet/pushfleet/pushd/control/placement"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/observe/tally"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/manager"
	"github.com/pushfleet/pushfleet/pushd/store/shards"
)

// storeWait is longer than a new process usually needs to open the store.
const storeWait = 2 * time.Second

// buildStore must precede the start of the loops. A node that stands alone and stores nothing has no store.
func (n *Node) buildStore() {
	if n.cfg.StandsAlone() && n.cfg.Fleet.Inbox == 0 {
		return
	}
	n.stored = tally.Store{Outcomes: &n.shared.Meters.Outcomes, History: n.shared.Meters.History, Apps: n.shared.Apps, OnAck: n.events.Acked}
	fleet := &n.cfg.Fleet
	c := manager.Config{Directory: n.member, Record: n.member, Fleet: n.member, Log: n.log,
		Node:  manager.Node{Name: n.cfg.NodeName, Inbox: fleet.Inbox, Shard: fleet.Shard, Sync: fleet.Sync, External: fleet.NATS != "", MemoryLimit: n.cfg.MemoryLimit},
		Knobs: n.knobs.inbox, Registry: n.knobs.registry, MessageBytes: n.knobs.publish.MessageBytes,
		Uptime: func() time.Duration { return n.figures.Mono(time.Now()) },
		Hooks: manager.Hooks{
			Events:    store.Events{Settled: n.publish.Stored, Arrived: n.publish.Arrived, Followed: n.loops.Follow},
			Deletions: n.revocations, Withholds: n.withholdsStored,
			Wrote: n.stored.Wrote, Parked: n.stored.Parked, Acked: n.stored.Acked, WantsAcks: n.events.WantsAcks, Evicted: n.stored.Evicted, Joined: n.publish.Joined,
			Found:     func() { n.loops.Each((*session.Table).MailCame) },
			Rewound:   func(to uint64) { n.loops.Each(func(t *session.Table) { t.RewindMail(to) }) },
			Restored:  func() { n.loops.Each((*session.Table).RefetchMail) },
			Unacked:   n.reportUnacked,
			Webhooks:  n.events.Any,
			WhileOpen: func(ctx context.Context) { n.api.Jobs.Run(ctx) },
		}}
	if peers := n.member.Peers(); peers != nil {
		c.Peers = peers
	}
	n.inbox = shards.New(c, n.startsAsSpare)
	n.member.Use(n.inbox.Use)
	n.member.SetMessages(n.inbox)
	n.shared.Store = conn.Store{Inbox: n.inbox, Expected: n.member.ExpectsStore, OpenWait: storeWait, Layout: func() store.Layout { return n.inbox.Layout() }}
	if n.shared.Access.AuthenticatesNative {
		n.api.SetMember = n.inbox.SetMember
	}
	n.publish.Inbox = n.inbox
	n.publish.ExpectsStore = n.member.ExpectsStore
	n.publish.HasWebhook = func(user string) bool { return n.events.Of(user) != nil }
	n.preflight.Store = n.inbox
	placement.Placer{Member: n.member, Region: n.cfg.Keeper.LabelMap()["region"], Store: n.inbox, Fleet: n.fleet, Follower: n.keepers.Follower,
		Relayout: func() { n.loops.Each((*session.Table).RelayoutMail) }}.Follow()
	n.api.Jobs = jobs.New(jobs.Config{Node: n.cfg.NodeName, Store: n.inbox.Main(), Knobs: n.knobs.jobs, Send: n.api.Send, Hides: n.revocations.HidesFields,
		SliceMax:   n.knobs.publish.UsersMax.Get,
		TokenValid: n.bearers.Valid})
}

// startsAsSpare reports whether a joined host with --inbox is a gateway until it gets a replica. A host with a keeper is
// next in line while its shard lacks replicas, so it saves the memory for a gateway's names.
func (n *Node) startsAsSpare() bool {
	host, record := identity.Dir(n.cfg.Keeper.IdentityDir), n.member.Store(n.cfg.Fleet.Shard)
	if _, holds := record.On(n.cfg.NodeName); host == "" || holds || n.cfg.Shadow || n.cfg.Fleet.NATS != "" {
		return false
	}
	return len(record.Replicas) == keeperapi.FleetKeepers || !host.HasKeeper()
}

// reportUnacked is a reminder.Notify.
func (n *Node) reportUnacked(m *store.Message) (done func() bool, err error) {
	if n.revocations.Hides(m) {
		return func() bool { return true }, nil
	}
	return n.events.Unacked(m)
}

func (n *Node) buildEraser() {
	n.eraser = erase.New(erase.Config{Node: n.cfg.NodeName, StateDir: n.cfg.StateDir, Dir: filepath.Join(n.cfg.StateDir, "inbox"), External: n.cfg.Fleet.NATS != "", Log: n.log,
		Record: n.revocations, AgeMax: n.longestAge,
		Replica: n.member.Replica, OwnsReplica: n.member.OwnsReplica, Shard: n.cfg.Fleet.Shard, Shards: n.inbox.Names, Inbox: n.inbox.Await,
		Peers: n.peers.Names, Stopped: n.member.Stopped, MayMeetLastRelease: n.mayMeetLastRelease, Ask: n.peers.Asker.AskOne, Forget: n.conns.Forget, SendOrders: n.publish.SendOrders})
	if n.api.Jobs != nil {
		n.eraser.EndDeletedJobs = n.api.Jobs.EndDeleted
		n.eraser.Store = n.inbox
	}
	n.api.Eraser = n.eraser
	n.member.Go(n.eraser.RunReplica)
}

// storeMaintenance is nil on a node that can have no store.
func (n *Node) storeMaintenance() admin.Store {
	if n.inbox == nil {
		return nil
	}
	return maintain.New(maintain.Config{Store: n.inbox, Shard: n.cfg.Fleet.Shard, Replica: n.member.Replica, Dir: n.cfg.StateDir, Log: n.log,
		Removed: n.peers.IsRemoved, Revocations: n.revocations,
		Ask: func(ctx context.Context, node, question string) []byte {
			if node == n.cfg.NodeName {
				return n.answer(ctx, question)
			}
			return n.peers.Asker.AskOne(ctx, node, question)
		}})
}
