package members

import (
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// CountSubscribe counts the result of a subscription that a client has asked for. code is valid only with an error.
func (m *Set) CountSubscribe(slot uint32, c *conn.Conn, group, code string, err error) {
	m.conns.CountResult(slot, c, pushdapi.RequestSubscribe, code, err)
	if err == nil {
		m.conns.Settled(slot, c, group)
		return
	}
	m.noteRefusal(slot, c, group, code, err)
}

// countJoinFailure counts a group that a token or a back end has assigned, and that the connection cannot join.
func (m *Set) countJoinFailure(slot uint32, c *conn.Conn, group string, err error) {
	m.conns.CountJoinFailure(slot, c, err)
	m.noteRefusal(slot, c, group, "group", err)
}

// noteRefusal counts a connection as unserved, unless it is a member anyway, or a back end keeps its user out on purpose.
func (m *Set) noteRefusal(slot uint32, c *conn.Conn, group, code string, err error) {
	if !m.In(c, group) && m.RefusalReason(slot, group, err) == "" {
		m.conns.Refused(slot, c, service.Refusal{Group: group, Reason: code, At: m.conns.NowMS})
	}
}
