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

// rooms is the owner's side.
type rooms struct {
	*peers

	dirty map[*room]bool // to reconcile
}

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
	here, all  map[string]string // info by user
	unreported map[string]string // further users of this gateway, which move to here when the room shrinks
	crowded    bool
	loaded     bool // all has had a list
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

func (gw *gateway) room(group string) *roomView {
	s := gw.subscriptionsOf(groupPartition(group))
	if s.rooms == nil {
		s.rooms = map[string]*roomView{}
	}
	if s.rooms[group] == nil {
		s.rooms[group] = &roomView{here: map[string]string{}, all: map[string]string{}, unreported: map[string]string{}}
	}
	return s.rooms[group]
}

func (gw *gateway) attend(group, user, info string, present bool) {
	id, v := groupPartition(group), gw.room(group)
	old, reported := v.here[user]
	switch {
	case !reported && present:
		v.unreported[user] = info
		gw.reportUsers(group, v)
	case !reported:
		delete(v.unreported, user)
	case !present:
		delete(v.here, user)
		gw.reportUsers(group, v) // first, so that the room never looks smaller than it is
		gw.sendAttend(group, user, info, false)
	case info != old:
		v.here[user] = info
		gw.sendAttend(group, user, info, true)
	}
	if len(v.here) == 0 {
		delete(gw.local[id].rooms, group)
		gw.dropIfEmpty(id)
		gw.host.Presence(&message.RosterUpdate{Group: group, Closed: true})
	}
}

// reportUsers sends unreported users to the owner, until it has enough of them to know that the room is crowded.
func (gw *gateway) reportUsers(group string, v *roomView) {
	for user, info := range v.unreported {
		if len(v.here) > 2*gw.host.Limits().RoomUsers {
			return
		}
		delete(v.unreported, user)
		v.here[user] = info
		gw.sendAttend(group, user, info, true)
	}
}

func (gw *gateway) sendAttend(group, user, info string, present bool) {
	id := groupPartition(group)
	if gw.routes.moveOf(id) != nil { // the new owner gets the whole list
		return
	}
	w := writer{kindAttend}
	w.text(group)
	w.text(user)
	w.bool(present)
	w.text(info)
	gw.send(gw.routes.ownerOf(id), w, true)
}

func (gw *gateway) known(group, user, info string) {
	v := gw.room(group)
	v.all[user], v.loaded = info, true
}

func (gw *gateway) onRoster(from *peer, r *reader) {
	group, mode := r.Text(), r.Uint()
	id := groupPartition(group)
	s := gw.local[id]
	if s == nil || s.rooms[group] == nil || gw.routes.ownerOf(id) != from || gw.routes.moveOf(id) != nil {
		return
	}
	v, listed := s.rooms[group], map[string]bool{}
	u := &message.RosterUpdate{Group: group, Silent: mode > rosterLeft && (!v.loaded || v.crowded) || mode >= rosterSilent, Crowded: mode == rosterCrowded}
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
	for range r.Count() {
		user, info := r.Text(), r.Text()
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
		gw.host.Presence(u)
	}
	gw.reportUsers(group, v) // the limit may have been raised
}

func (ow *owner) onAttend(from *peer, r *reader) {
	group, user, present, info := r.Text(), r.Text(), r.Bool(), r.Text()
	p := ow.part(groupPartition(group))
	switch {
	case p == nil || !p.followers.has(from.slot):
	case present:
		ow.rooms.enterRoom(p, group, user, info, from)
	case p.rooms[group] != nil:
		ow.rooms.exitRoom(p.rooms[group], user, from, false)
	}
}

func (rs *rooms) enterRoom(p *part, group, user, info string, gateway *peer) {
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
		rs.enterGateway(rm, gateway)
		rm.users[user] = append(at, gateway.slot)
	}
	old := rm.info[user]
	if rm.info[user] = cmp.Or(info, old); !known || rm.info[user] != old {
		rs.announce(rm, rosterJoined, user)
	}
}

// enterGateway counts a further user of a gateway, and sends the list with its first.
func (rs *rooms) enterGateway(rm *room, gateway *peer) {
	if !rm.part.settled(rs.live) {
		rs.dirty[rm] = true
	}
	switch rm.gateways[gateway.slot]++; {
	case rm.gateways[gateway.slot] > 1:
	case rm.crowded:
		rs.send(gateway, rosterRecord(rm.group, rosterCrowded, nil), true)
	default:
		rs.send(gateway, rosterRecord(rm.group, rosterPartial, rm.info), true)
	}
}

func (rs *rooms) exitRoom(rm *room, user string, gateway *peer, hold bool) {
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
		delete(rs.dirty, rm)
	case len(rm.users[user]) > 0:
	case hold:
		rs.dirty[rm], rm.holdUntil = true, rs.host.Now()+reconnectGrace
	case rm.part.settled(rs.live):
		delete(rm.users, user)
		delete(rm.info, user)
		rs.announce(rm, rosterLeft, user)
	default:
		rs.dirty[rm] = true
	}
}

// leaveRooms takes a gateway's users out of all rooms.
func (ow *owner) leaveRooms(gateway *peer) {
	for _, p := range ow.parts.all {
		ow.rooms.leaveRoomsOf(p, gateway)
	}
}

func (rs *rooms) leaveRoomsOf(p *part, gateway *peer) {
	for _, rm := range p.rooms {
		if rm.gateways[gateway.slot] > 0 {
			for user := range rm.users {
				rs.exitRoom(rm, user, gateway, true)
			}
		}
	}
}

func (rs *rooms) announce(rm *room, mode uint64, user string) {
	if len(rm.users) > rs.host.Limits().RoomUsers || rm.crowded {
		rs.sendList(rm)
		return
	}
	rs.sendToRoom(rm, rosterRecord(rm.group, mode, map[string]string{user: rm.info[user]}))
}

// sendList brings the gateways' copies up to date, unless the room is too large.
func (rs *rooms) sendList(rm *room) {
	mode := uint64(rosterComplete)
	if rm.crowded {
		mode = rosterSilent
	}
	rm.crowded = message.IsCrowded(len(rm.users), rs.host.Limits().RoomUsers, rm.crowded)
	if !rm.crowded {
		rs.sendToRoom(rm, rosterRecord(rm.group, mode, rm.info))
	} else if mode != rosterSilent {
		rs.sendToRoom(rm, rosterRecord(rm.group, rosterCrowded, nil))
	}
}

func (rs *rooms) sendToRoom(rm *room, record []byte) {
	for _, s := range slices.Sorted(maps.Keys(rm.gateways)) {
		rs.send(rs.bySlot[s], record, true)
	}
}

// reconcile sends the complete list of each room that has changed while its partition was not settled.
func (rs *rooms) reconcile() {
	var ready []*room
	for rm := range rs.dirty {
		if rm.part.settled(rs.live) && rs.host.Now() >= rm.holdUntil {
			ready = append(ready, rm)
		}
	}
	slices.SortFunc(ready, func(a, b *room) int { return strings.Compare(a.group, b.group) })
	for _, rm := range ready {
		delete(rs.dirty, rm)
		maps.DeleteFunc(rm.users, func(_ string, at []slot) bool { return len(at) == 0 })
		maps.DeleteFunc(rm.info, func(user, _ string) bool { return len(rm.users[user]) == 0 })
		rs.sendList(rm)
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
