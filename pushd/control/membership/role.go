package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/storeplan"
)

// Store returns the keepers' record of a shard, which is empty on a node that stands alone.
func (m *Member) Store(shard string) keeperapi.Store {
	if m.peers == nil {
		return keeperapi.Store{Shard: shard}
	}
	others, _ := m.peers.Others()
	return others.Record.Of(shard)
}

// Replicas returns the number of copies of the store that this node's directory serves: 1, 3, or 0 if it serves none.
func (m *Member) Replicas() int { return int(m.replicas.Load()) }

// HasStore reports whether the node holds the store or a replica, or provides it on an external NATS.
func (m *Member) HasStore() bool {
	return m.Replicas() > 0 || m.c.Node.Fleet.Inbox > 0 && m.c.Node.Fleet.NATS != ""
}

// wantedRole returns what the node is to do with its directory.
func (m *Member) wantedRole(others *keeperapi.Peers, o keeperapi.StoreOffer) storeplan.Role {
	store := others.Record.Of(m.c.Node.Fleet.Shard)
	switch {
	case !m.dir.inUse():
		return storeplan.Role{}
	case m.peers == nil:
		return storeplan.Role{Copies: 1}
	case !storeplan.Undecided(store):
		return storeplan.RoleOf(store, m.c.Node.NodeName, o)
	}
	olderKeepers := others.Current && others.Record == nil
	role := storeplan.UnrecordedRole(o, others.List, olderKeepers, olderKeepers && m.onlyHost())
	if role.Copies > 0 && o.Data == keeperapi.DataNone {
		role.Start = newDirID()
	}
	return role
}

// onlyHost reports whether the node's identity lists a single keeper, and the node may hold the main shard.
func (m *Member) onlyHost() bool {
	state, err := identity.Dir(m.c.Node.Keeper.IdentityDir).State()
	return err == nil && len(state.Keepers) == 1 && m.c.Node.Fleet.Shard == ""
}

// takeRole announces the node's role, once the directory is ready for it. The next adjustEngine opens the store.
func (m *Member) takeRole(ctx context.Context, others *keeperapi.Peers) error {
	defer m.announce()
	if m.preparing != nil {
		select {
		case err := <-m.preparing:
			m.preparing = nil
			if err != nil {
				return err
			}
		default:
			return nil
		}
	}
	role := m.wantedRole(others, m.dir.offer())
	if role.Start == "" && !role.Shrink {
		m.setRole(role)
		return nil
	}
	m.setRole(storeplan.Role{Spare: role.Spare})
	if m.Engine() != nil && m.with.copies > 0 {
		m.closeToReopen()
	}
	own, _ := others.Record.Of(m.c.Node.Fleet.Shard).On(m.c.Node.NodeName)
	done := make(chan error, 1)
	m.preparing = done
	go func() { // runEngine waits for it; a shrink takes seconds, in which the links must work
		done <- m.dir.prepare(ctx, role, own.Filling > 0)
		m.wake()
	}()
	return nil
}

func (m *Member) setRole(role storeplan.Role) {
	m.role = role
	m.replicas.Store(int32(role.Copies))
}

// wantsReplicaAddress reports whether the other replicas may need to connect to this node.
func (m *Member) wantsReplicaAddress() bool { return m.role.Copies > 1 || m.role.Spare }

// describe fills in the node's part in the store.
func (m *Member) describe(me *keeperapi.Peer, o keeperapi.StoreOffer) {
	me.Store, me.Inbox, me.Copies = o, m.role.Copies, ""
	me.Brings = m.role.Copies > 1 && o.Data == keeperapi.DataGrowing
	if o.External || m.role.Spare {
		me.Inbox = o.Inbox
	}
	if m.wantsReplicaAddress() && m.held != nil {
		me.Copies = m.held.Advertised
	}
}

func (m *Member) announce() {
	if m.peers != nil {
		o := m.dir.offer()
		m.follower.Announce(func(me *keeperapi.Peer) { m.describe(me, o) })
	}
}

// holders returns the other nodes, of which only those with a recorded replica are store nodes.
func (m *Member) holders(others *keeperapi.Peers) []keeperapi.Peer {
	if m.peers == nil {
		return nil
	}
	me, _ := m.peers.Known()
	return storeplan.Mask(others.Record, me, others.List)
}

// isHolder reports whether the other nodes count this one as a store node.
func (m *Member) isHolder(others *keeperapi.Peers) bool {
	if m.peers == nil {
		return true
	}
	me, _ := m.peers.Known()
	return slices.Contains(storeplan.Holders(others.Record.Of(me.Shard), append(slices.Clone(others.List), me)), me.ID)
}

// secondStore returns a problem if the node is meant to have a store, or has one, that is not the fleet's.
func (m *Member) secondStore(others *keeperapi.Peers) *pushdapi.Problem {
	if m.peers == nil || !m.dir.inUse() {
		return nil
	}
	me, _ := m.peers.Known()
	store, o := others.Record.Of(me.Shard), me.Store
	holders := strings.Join(storeplan.Holders(store, append(slices.Clone(others.List), me)), ", ")
	export := "export its messages with pushctl store backup FILE --from " + m.dir.store.Dir
	use := "pushctl store use " + me.ID
	text := ""
	switch r, recorded := store.On(me.ID); {
	case store.Conflict && slices.Contains(store.Claims, me.ID):
		text = fmt.Sprintf("the nodes %s have different stores, so stored messages are refused: choose one with pushctl store use NODE", strings.Join(store.Claims, ", "))
	case recorded && store.Diverged && store.Copies == 1:
		text = fmt.Sprintf("an outdated copy of the store has stored data while the keepers were away, so neither it nor the original can continue: export each with pushctl store backup FILE --from DIR, run %s --force, and restore both files", use)
	case recorded && storeplan.StateOf(r, o) == storeplan.Outdated && store.Copies > 1 && store.Source != me.ID:
		text = m.dir.store.Dir + " is an outdated copy of a replica, and is not served: put the current directory back, or start the other two replicas, from which this node then gets a new copy"
	case recorded && storeplan.StateOf(r, o) == storeplan.Outdated:
		text = fmt.Sprintf("%s is an outdated copy of the store, and is not served: put the current directory back, or see what %s would do", m.dir.store.Dir, use)
	case recorded && storeplan.StateOf(r, o) == storeplan.Foreign:
		text = fmt.Sprintf("%s holds another store than the recorded one, and is not served: put the recorded directory back, or see what %s would do", m.dir.store.Dir, use)
	case recorded || m.isHolder(others):
	case o.Data == keeperapi.DataSingle || o.Data == keeperapi.DataGrowing:
		if holders != "" || m.role.Copies > 0 || store.Generation > 0 {
			text = fmt.Sprintf("this node's store is not the fleet's, which is on %s: %s, and restart it without --inbox; or make it the fleet's store with %s", cmp.Or(holders, "no single node"), export, use)
		}
	case o.Inbox == 1 && holders != "":
		text = fmt.Sprintf("node %s already holds the fleet's stored messages: restart this node without --inbox; if that store is permanently lost, run %s", holders, use)
	}
	if text == "" {
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemSecondStore, Message: text}
}
