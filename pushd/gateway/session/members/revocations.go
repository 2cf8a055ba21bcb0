package members

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// ErrKeyRemoved is the reason for closing a connection whose token was signed with a key that is no longer in force.
var ErrKeyRemoved = errors.New("the key that has signed this connection's token was removed: connect with a new token")

var errRemoved = errors.New("a back end has removed a user of this connection")

// notAllowed is the error for a group that no token of a connection allows.
type notAllowed struct{ error }

func (e notAllowed) Unwrap() error { return e.error }

// firstToken describes the token of a connection without stored grants. It has 16 bytes.
//
//handover:state
type firstToken struct {
	auth.Credential `handover:"via Issued"`
}

// CloseReason returns the reason with which a revocation closes a connection. A ban or logout keeps the client away.
// After any other revocation, the client should return with a new token. A dialect has no reason for that, but its
// clients are authorized anew on each connection.
func CloseReason(c *conn.Conn, revoked error) push.CloseReason {
	switch {
	case errors.Is(revoked, revocation.ErrBarred), errors.Is(revoked, revocation.ErrLoginEnded):
		return push.CloseKicked
	case c.Queue.Dialect:
		return push.CloseDrain
	}
	return push.CloseExpired
}

// hasTokens is false if the client has named itself, or a dialect has authorized it.
func (m *Set) hasTokens(c *conn.Conn) bool { return m.access.Verifier != nil && !c.Queue.Dialect }

// Revoked returns why the record does not allow a connection's tokens, or nil.
func (m *Set) Revoked(slot uint32, c *conn.Conn) error {
	if !m.node.Router.Revocations.Any() {
		return nil
	}
	return m.checkTokens(slot, c, m.node.Router.Revocations.Check)
}

// RevokedBy is like Revoked for one entry, which the record may have had no space for. The connection is one of its user's.
func (m *Set) RevokedBy(slot uint32, c *conn.Conn, e revocation.Entry) error {
	if !m.hasTokens(c) {
		return e.Refuses(0, m.tokens[slot].Issued)
	}
	return m.checkTokens(slot, c, func(user string, login push.Login, issued int64) error {
		if user != e.User {
			return nil
		}
		return e.Refuses(login, issued)
	})
}

// checkTokens returns the first error of a check of each token with each of its users.
func (m *Set) checkTokens(slot uint32, c *conn.Conn, check func(user string, login push.Login, issued int64) error) (err error) {
	for _, g := range m.grantsOf(slot, c) {
		if g.subject != "" {
			err = cmp.Or(err, check(g.subject, g.sid, g.token.Issued))
		}
		for _, user := range g.users {
			err = cmp.Or(err, check(user, 0, g.token.Issued))
		}
	}
	for pass := range m.rooms.Passes(slot) {
		if pass.User != "" {
			err = cmp.Or(err, check(pass.User, 0, pass.Issued))
		}
	}
	return err
}

// LacksKey reports whether a token of the connection was signed with a key that is no longer in force. unknown is the
// result for a token whose key the previous process has not recorded.
func (m *Set) LacksKey(slot uint32, c *conn.Conn, unknown bool) bool {
	if m.access.HasKey == nil || c.Queue.Dialect || c.Is(conn.FlagGuest|conn.FlagCheckUser) {
		return false
	}
	lacks := func(t auth.Credential) bool {
		if t.Key == 0 {
			return unknown && t.Issued == 0 // a certificate has no key, but a time
		}
		return !m.access.HasKey(t.Key)
	}
	for pass := range m.rooms.Passes(slot) {
		if lacks(auth.Credential{Issued: pass.Issued, Key: auth.KeyID(pass.Key)}) {
			return true
		}
	}
	if grants, ok := m.grants[slot]; ok {
		return slices.ContainsFunc(grants, func(g grant) bool { return lacks(g.token) })
	}
	return lacks(m.tokens[slot].Credential)
}

// TakeStaleKeys reports once that the previous process has handed over a connection whose key this process lacks.
func (m *Set) TakeStaleKeys() bool {
	stale := m.staleKeys
	m.staleKeys = false
	return stale
}

// isRemoved reports whether a removal keeps a connection from joining a group for a reason, or with a pass.
func (m *Set) isRemoved(slot uint32, c *conn.Conn, group string, origin router.Origin, pass *protocol.Pass) bool {
	record := m.node.Router.Revocations
	return record.Any() && slices.ContainsFunc(m.conns.Users(slot), func(user string) bool {
		removal, ok := record.Removal(user, group)
		return ok && m.excludes(slot, c, removal, origin, pass)
	})
}

// Excludes reports whether a removal applies to a connection that is in the group.
func (m *Set) Excludes(slot uint32, c *conn.Conn, removal revocation.Entry) bool {
	return m.excludes(slot, c, removal, 0, nil)
}

// excludes is false if a later token of the removed user names the group. A later token that allows the group only by a
// prefix counts once the removal no longer lasts: the client would otherwise undo the removal by renewing its token.
func (m *Set) excludes(slot uint32, c *conn.Conn, removal revocation.Entry, origin router.Origin, pass *protocol.Pass) bool {
	group := removal.Subject
	isOfUser := func(p *protocol.Pass) bool { return p.User == removal.User || c.Queue.Dialect }
	if pass != nil && isOfUser(pass) {
		return pass.Issued < removal.Stamp
	}
	if held := m.rooms.Pass(slot, group); isOfUser(&held) && held.Issued >= removal.Stamp {
		return false
	}
	if !m.hasTokens(c) {
		return removal.Lasts() || m.In(c, group) && m.tokens[slot].Issued < removal.Stamp && origin == 0
	}
	claimed := origin&router.ByToken != 0 && m.grants[slot] == nil // grantsOf knows only the groups that were joined
	return !slices.ContainsFunc(m.grantsOf(slot, c), func(g grant) bool {
		return g.token.Issued >= removal.Stamp && slices.Contains(g.users, removal.User) && (claimed || g.names(group) || !removal.Lasts())
	})
}

// names reports whether a token has the very name of a group.
func (g *grant) names(group string) bool {
	return slices.Contains(g.groups, group) || g.binds != (patterns{}) && slices.Contains(strings.Split(g.binds.Value(), "\n"), group)
}

// RefusalReason returns "removed" if a join has failed with err because a back end has taken the group away, or else "".
func (m *Set) RefusalReason(slot uint32, group string, err error) string {
	if _, ok := errors.AsType[notAllowed](err); errors.Is(err, errRemoved) || ok && m.HasLost(slot, group) {
		return "removed"
	}
	return ""
}

// HasLost reports whether a back end has removed a user of a connection from a group, ended their follow, or lately
// changed their rights.
func (m *Set) HasLost(slot uint32, group string) bool {
	record := m.node.Router.Revocations
	return record.Any() && slices.ContainsFunc(m.conns.Users(slot), func(user string) bool {
		_, removed := record.Removal(user, group)
		return removed || record.RightsChanged(user) || record.Known(revocation.Unfollow(user, group)).Stamp != 0
	})
}
