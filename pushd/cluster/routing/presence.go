package routing

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// A room is a group with presence. Gateways tell the owner which users they have in it, and the
// owner sends them the fleet-wide list and its changes. Each gateway keeps a copy of the list and
// reports only real changes to its clients. So a new owner causes no joins, and the users of a
// crashed node leave even if that node was the owner.

// room is the owner's side.
type room struct {
	group     string
	part      *part
	users     map[string][]slot // a user without a gateway leaves once the partition is settled
	info      map[string]string // by user, with an entry for each
	gateways  map[slot]int      // number of users
	holdUntil time.Duration     // the users of a gateway that has gone may reconnect elsewhere until then
	crowded   bool              // the gateways' copies are out of date
}

// roomView is a gateway's side.
type roomView struct {
	here, all map[string]string // info by user
	crowded   bool
	loaded    bool // all has had a list
}

const reconnectGrace = 4 * time.Second

// Modes of a roster record.
const (
	rosterJoined = iota
	rosterLeft
	rosterPartial // the users that the owner knows of so far
	rosterComplete
	rosterSilent  // complete, and not to be reported
	rosterCrowded // there is no list until one of another mode comes
)

func groupPartition(group string) partition.ID {
	return partition.NameOf(true, []byte(group)).Partition()
}

func (n *Node) view(group string) *roomView {
	s := n.subscriptionsOf(groupPartition(group))
	if s.rooms == nil {
		s.rooms = map[string]*roomView{}
	}
	if s.rooms[group] == nil {
		s.rooms[group] = &roomView{here: map[string]string{}, all: map[string]string{}}
	}
	return s.rooms[group]
}

// Attend says that a user has their first connection to a room on this node, has new info, or has no
// connection any more.
func (n *Node) Attend(group, user, info string, present bool) {
	id, v := groupPartition(group), n.view(group)
	old, was := v.here[user]
	changed := (was != present || present && old != info) && (was || len(v.here) <= 2*n.host.Limits().RoomUsers) // enough to tell that it is crowded
	if delete(v.here, user); present && (was || changed) {
		v.here[user] = info
	}
	if len(v.here) == 0 {
		delete(n.local[id].rooms, group)
		n.dropIfEmpty(id)
		n.host.Presence(&message.RosterUpdate{Group: group, Closed: true})
	}
	if changed && n.moveOf(id) == nil {
		w := writer{kindAttend}
		w.text(group)
		w.text(user)
		w.bool(present)
		w.text(info)
		n.send(n.ownerOf(id), w, true)
	}
}

// Known says that this node's clients have already been told of a user in a room.
func (n *Node) Known(group, user, info string) {
	v := n.view(group)
	v.all[user], v.loaded = info, true
}

func (n *Node) onRoster(from *peer, r *reader) {
	group, mode := r.text(), r.uint()
	id := groupPartition(group)
	s := n.local[id]
	if s == nil || s.rooms[group] == nil || n.ownerOf(id) != from || n.moveOf(id) != nil {
		return
	}
	v, listed := s.rooms[group], map[string]bool{}
	u := &message.RosterUpdate{Group: group, Silent: mode > rosterLeft && !v.loaded || mode >= rosterSilent, Crowded: mode == rosterCrowded}
	set := func(user, info string, present bool) {
		// A new owner may hear first from a gateway that has no info about the user.
		if old, was := v.all[user]; was == present && (!present || info == old || info == "") {
			return
		}
		if delete(v.all, user); present {
			v.all[user] = info
		}
		u.Changes = append(u.Changes, message.MemberChange{User: user, Info: info, Left: !present})
	}
	for range r.count() {
		user, info := r.text(), r.text()
		listed[user] = true
		set(user, info, mode != rosterLeft)
	}
	if v.loaded = true; mode == rosterComplete || mode == rosterSilent {
		for _, user := range slices.Sorted(maps.Keys(v.all)) {
			set(user, v.all[user], listed[user])
		}
	}
	if len(u.Changes) > 0 || u.Crowded != v.crowded {
		v.crowded = u.Crowded
		n.host.Presence(u)
	}
}

func (n *Node) onAttend(from *peer, r *reader) {
	group, user, present, info := r.text(), r.text(), r.bool(), r.text()
	p := n.parts[groupPartition(group)]
	switch {
	case p == nil || !p.followers.has(from.slot):
	case present:
		n.enterRoom(p, group, user, info, from)
	case p.rooms[group] != nil:
		n.exitRoom(p.rooms[group], user, from, false)
	}
}

func (n *Node) enterRoom(p *part, group, user, info string, gateway *peer) {
	rm := p.rooms[group]
	if rm == nil {
		if p.rooms == nil {
			p.rooms = map[string]*room{}
		}
		rm = &room{group: group, part: p, users: map[string][]slot{}, info: map[string]string{}, gateways: map[slot]int{}}
		p.rooms[group] = rm
	}
	at, known := rm.users[user]
	if !slices.Contains(at, gateway.slot) {
		n.enterGateway(rm, gateway)
		rm.users[user] = append(at, gateway.slot)
	}
	old := rm.info[user]
	if rm.info[user] = cmp.Or(info, old); !known || rm.info[user] != old {
		n.announce(rm, rosterJoined, user)
	}
}

// enterGateway counts a further user of a gateway, and sends the list with its first.
func (n *Node) enterGateway(rm *room, gateway *peer) {
	if !n.settled(rm.part) {
		n.dirty[rm] = true
	}
	switch rm.gateways[gateway.slot]++; {
	case rm.gateways[gateway.slot] > 1:
	case rm.crowded:
		n.send(gateway, rosterRecord(rm.group, rosterCrowded, nil), true)
	default:
		n.send(gateway, rosterRecord(rm.group, rosterPartial, rm.info), true)
	}
}

func (n *Node) exitRoom(rm *room, user string, gateway *peer, hold bool) {
	i := slices.Index(rm.users[user], gateway.slot)
	if i < 0 {
		return
	}
	rm.users[user] = slices.Delete(rm.users[user], i, i+1)
	if rm.gateways[gateway.slot]--; rm.gateways[gateway.slot] == 0 {
		delete(rm.gateways, gateway.slot)
	}
	switch {
	case len(rm.gateways) == 0:
		delete(rm.part.rooms, rm.group)
		delete(n.dirty, rm)
	case len(rm.users[user]) > 0:
	case hold:
		n.dirty[rm], rm.holdUntil = true, n.host.Now()+reconnectGrace
	case n.settled(rm.part):
		delete(rm.users, user)
		delete(rm.info, user)
		n.announce(rm, rosterLeft, user)
	default:
		n.dirty[rm] = true
	}
}

// leaveRooms takes a gateway's users out of all rooms.
func (n *Node) leaveRooms(gateway *peer) {
	for _, p := range n.parts {
		n.leaveRoomsOf(p, gateway)
	}
}

func (n *Node) leaveRoomsOf(p *part, gateway *peer) {
	for _, rm := range p.rooms {
		if rm.gateways[gateway.slot] > 0 {
			for user := range rm.users {
				n.exitRoom(rm, user, gateway, true)
			}
		}
	}
}

func (n *Node) announce(rm *room, mode uint64, user string) {
	if len(rm.users) > n.host.Limits().RoomUsers || rm.crowded {
		n.sendList(rm)
		return
	}
	n.sendToRoom(rm, rosterRecord(rm.group, mode, map[string]string{user: rm.info[user]}))
}

// sendList brings the gateways' copies up to date, unless the room is too large.
func (n *Node) sendList(rm *room) {
	mode := uint64(rosterComplete)
	if rm.crowded {
		mode = rosterSilent
	}
	if rm.crowded = len(rm.users) > n.host.Limits().RoomUsers; !rm.crowded {
		n.sendToRoom(rm, rosterRecord(rm.group, mode, rm.info))
	} else if mode != rosterSilent {
		n.sendToRoom(rm, rosterRecord(rm.group, rosterCrowded, nil))
	}
}

func (n *Node) sendToRoom(rm *room, record []byte) {
	for _, s := range slices.Sorted(maps.Keys(rm.gateways)) {
		n.send(n.bySlot[s], record, true)
	}
}

// reconcileRooms sends the complete list of each room that has changed while its partition was not settled.
func (n *Node) reconcileRooms() {
	var ready []*room
	for rm := range n.dirty {
		if n.settled(rm.part) && n.host.Now() >= rm.holdUntil {
			ready = append(ready, rm)
		}
	}
	slices.SortFunc(ready, func(a, b *room) int { return strings.Compare(a.group, b.group) })
	for _, rm := range ready {
		delete(n.dirty, rm)
		maps.DeleteFunc(rm.users, func(_ string, at []slot) bool { return len(at) == 0 })
		maps.DeleteFunc(rm.info, func(user, _ string) bool { return len(rm.users[user]) == 0 })
		n.sendList(rm)
	}
}

func rosterRecord(group string, mode uint64, users map[string]string) []byte {
	w := writer{kindRoster}
	w.text(group)
	w.uint(mode)
	writeUsers(&w, users)
	return w
}

func writeUsers(w *writer, users map[string]string) {
	w.uint(uint64(len(users)))
	for _, user := range slices.Sorted(maps.Keys(users)) {
		w.text(user)
		w.text(users[user])
	}
}
