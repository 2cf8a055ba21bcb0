package conn

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
)

// Anonymous reports whether nothing has authenticated a connection: it is a guest, or speaks the native protocol under
// --auth none.
func (s *Shared) Anonymous(c *Conn) bool {
	return c.Is(FlagGuest) || s.Verifier == nil && !c.Queue.Dialect
}

// IsPublic reports whether anybody may read a group. A pattern does not open a group that the dialect protects.
func (s *Shared) IsPublic(group string) bool {
	return auth.MayBind(slices.Values(s.Knobs.PublicGroups.Get()), group) && (s.Dialect == nil || !s.Dialect.Protects(protocol.UseJoin, group))
}

// CheckProtected returns an error if a connection is anonymous, and this use of one of the names needs authorization.
func (s *Shared) CheckProtected(c *Conn, use protocol.Use, names ...string) error {
	for _, name := range names {
		if c.Is(FlagGuest) && (use != protocol.UseJoin || !s.IsPublic(name)) {
			return fmt.Errorf("a guest cannot %s %q, because guests may only read the groups in groups.public: connect with a token", use, name)
		}
	}
	if s.Dialect == nil || !s.Anonymous(c) {
		return nil
	}
	for _, name := range names {
		if s.Dialect.Protects(use, name) {
			return fmt.Errorf("a client without a token cannot %s %q, because its application requires authorization: run the node with --auth jwt, and send a token", use, name)
		}
	}
	return nil
}

// HasHistory reports whether the members of a group may read all its stored messages.
func (s *Shared) HasHistory(group string) bool {
	return auth.MayBind(slices.Values(s.Knobs.HistoryGroups.Get()), group)
}
