package conn

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
)

// Access decides who a client is, and which names need authorization.
type Access struct {
	Verifier auth.Verifier // nil if clients name themselves
	// HasKey reports whether a key for tokens is in force. It is nil if the node accepts no tokens.
	HasKey  func(auth.KeyID) bool
	Dialect protocol.Dialect // nil if clients speak only the native protocol
	// AuthenticatesNative is set if native clients log in with tokens or certificates. The groups of a dialect's
	// application are then closed like all others, and its public channels need groups.public.
	AuthenticatesNative bool

	policies *grouppolicy.Lookup
}

// Anonymous reports whether nothing has authenticated a connection: it is a guest, or speaks the native protocol under
// --auth none.
func (a *Access) Anonymous(c *Conn) bool {
	return c.Is(FlagGuest) || a.Verifier == nil && !c.Queue.Dialect
}

// IsPublic reports whether anybody may read a group. A pattern does not open a group that the dialect protects.
func (a *Access) IsPublic(group string) bool {
	return a.policies.Of(group).Public && (a.Dialect == nil || !a.Dialect.Protects(protocol.UseJoin, group))
}

// CheckProtected returns an error if a connection is anonymous, and this use of one of the names needs authorization.
func (a *Access) CheckProtected(c *Conn, use protocol.Use, names ...string) error {
	for _, name := range names {
		if c.Is(FlagGuest) && (use != protocol.UseJoin || !a.IsPublic(name)) {
			return fmt.Errorf("a guest cannot %s %q, because guests may only read the groups in groups.public: connect with a token", use, name)
		}
	}
	if a.Dialect == nil || !a.Anonymous(c) {
		return nil
	}
	for _, name := range names {
		if a.Dialect.Protects(use, name) {
			return fmt.Errorf("a client without a token cannot %s %q, because its application requires authorization: run the node with --auth jwt, and send a token", use, name)
		}
	}
	return nil
}

// CheckUnsigned returns an error if a dialect's client needs no signature for a group, but the group is closed.
func (a *Access) CheckUnsigned(c *Conn, group string) error {
	if c.Queue.Dialect && a.AuthenticatesNative && !a.Dialect.Protects(protocol.UseJoin, group) && !a.IsPublic(group) {
		return fmt.Errorf("group %q is not public on a node whose clients authenticate: add it to the knob groups.public, or use a private channel", group)
	}
	return nil
}

// HasHistory reports whether the members of a group may read all its stored messages.
func (c *Core) HasHistory(group string) bool {
	return c.RouterKnobs.Policies.Of(group).History
}
