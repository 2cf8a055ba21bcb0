package session

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// labelsPerPage limits the slots and group memberships for which ReadLabels holds the loop.
const labelsPerPage = 4096

// closedGroupsMax limits the groups in the record of a closed connection.
const closedGroupsMax = 32

// LabelPage holds the labels of some connections of a loop, without their socket IDs.
type LabelPage struct {
	WithGroups bool // set by the caller

	Handles []push.Handle
	Conns   []pushdapi.Labeled // in the order of Handles
	Last    bool

	next   uint32 // slot
	groups []string
}

// ReadLabels overwrites a page with the next connections. Call it on the loop.
func (t *Table) ReadLabels(p *LabelPage) {
	p.Handles, p.Conns, p.groups = p.Handles[:0], p.Conns[:0], p.groups[:0]
	for end := p.next + labelsPerPage; p.next < min(end, t.conns.High()) && len(p.groups) < labelsPerPage; p.next++ {
		c := t.conns.Conn(p.next)
		if c.State() == conn.StateFree || c.Is(conn.FlagListenerCheck) {
			continue
		}
		first := len(p.groups)
		if p.WithGroups {
			for group := range t.groups.Origins(c.Groups) {
				p.groups = append(p.groups, t.node.Router.GroupName(group))
			}
		}
		p.Handles = append(p.Handles, t.conns.Handle(p.next))
		p.Conns = append(p.Conns, pushdapi.Labeled{Labels: t.sharedLabels(p.next, c), Groups: p.groups[first:], Peer: t.conns.PeerOf(c).Addr()})
	}
	p.Last = p.next >= t.conns.High()
}

// sharedLabels returns all labels but the socket ID. It does not allocate.
func (t *Table) sharedLabels(slot uint32, c *conn.Conn) pushdapi.Labels {
	client := t.conns.Client(slot)
	networks := [push.NetworkCount]string{push.NetworkWifi: "wifi", push.NetworkCellular: "cellular", push.NetworkOther: "other"}
	l := pushdapi.Labels{App: t.conns.AppName(c), Protocol: c.Proto().String(), Network: networks[client.Network], Client: client.Name}
	if c.Queue.Dialect && t.node.Access.Dialect != nil {
		l.Protocol = t.node.Access.Dialect.Name()
	}
	return l
}

func (t *Table) labels(slot uint32, c *conn.Conn) pushdapi.Labels {
	l := t.sharedLabels(slot, c)
	if c.Queue.Dialect && t.node.Access.Dialect != nil {
		l.SocketID = t.node.Access.Dialect.SocketID(t.conns.DialectID(slot, c))
	}
	return l
}

func (t *Table) closedGroups(c *conn.Conn) (names []string) {
	for group := range t.groups.Origins(c.Groups) {
		if len(names) == closedGroupsMax {
			break
		}
		names = append(names, t.node.Router.GroupName(group))
	}
	return names
}
