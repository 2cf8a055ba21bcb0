package nodes

import (
	"bufio"
	"cmp"
	"context"
	"maps"
	"net"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// ServeHost is Serve for the token of a host that has joined, which opens only the session of that host's node.
func (d *Sessions) ServeHost(ctx context.Context, conn net.Conn, in *bufio.Reader, from, host string, ready func(context.Context) error) error {
	return d.serve(ctx, &session{conn: conn, from: from, host: host, hash: d.cfg.State.Trust().Hosts[host].Hash}, in, ready)
}

// barred returns why a node must not have a session, or nil.
func (s *session) barred() *keeperapi.Error {
	if err := build.Check("the node "+s.join.ID, s.join.Version); err != nil {
		return &keeperapi.Error{Code: keeperapi.CodeVersion, Message: err.Error()}
	}
	t := s.all.cfg.State.Trust()
	if no := t.Refuses(s.join.ID); no != nil || s.host == "" {
		return no
	}
	switch {
	case s.hash == "": // the host left the fleet just after its token was accepted
		return retired(s.host)
	case t.Hosts[s.host].Hash != s.hash: // the name is free, or another host has it
		return cmp.Or(t.RemovedByHash(s.hash), retired(s.host))
	case s.host != s.join.ID:
		return &keeperapi.Error{Code: keeperapi.CodeRole, Message: "this token belongs to the host " + s.host + ": use --node-name " + s.host}
	}
	return nil
}

func retired(gateway string) *keeperapi.Error {
	return &keeperapi.Error{Code: keeperapi.CodeToken, Message: "the gateway " + gateway + " was retired; it rejoins by itself"}
}

// undoJoinIfBarred refuses a node that was removed or retired while its join was being committed. The state accepts
// such a join, and its record would keep the host from joining again.
func (s *session) undoJoinIfBarred(ctx context.Context) error {
	no := s.barred()
	if no == nil {
		return nil
	}
	if n, known := s.all.cfg.State.Node(s.join.ID); known && n.Epoch == s.join.Epoch {
		if _, err := s.all.cfg.Propose(ctx, state.Command{Op: state.OpLeave, From: s.from, Body: keeperapi.Leave{ID: n.ID}}); err != nil {
			return err
		}
	}
	return no
}

// mayKnowSecret is asked after a frame with the fleet's secret was made and before it is sent, so
// a secret that is newer than the removal of the node or of its token never reaches the node.
func (s *session) mayKnowSecret() bool {
	return s.barred() == nil && (s.by == "" || s.all.cfg.State.TokenAllows(s.by, keeperapi.RoleOperate))
}

// TrustChanged ends the sessions of removed nodes, and sends the others the current secrets.
func (d *Sessions) TrustChanged() {
	for _, s := range d.covered(func(string, map[string]string) bool { return true }) {
		if no := s.barred(); no != nil {
			go s.end(&keeperapi.Bye{Reason: no.Message, Code: no.Code}) // ends when the node is notified, or cannot be
		}
	}
	d.wake()
}

// Secret returns the fleet's secret; "" if no node has needed one.
func (d *Sessions) Secret() string {
	d.peers.mu.Lock()
	defer d.peers.mu.Unlock()
	return d.peers.secret
}

// BehindSecret names the live nodes that have not confirmed a step of the secret's rotation.
// Programs that have no links do not count.
func (d *Sessions) BehindSecret(step uint64) (names []string) {
	d.peers.mu.Lock()
	steps := maps.Clone(d.peers.steps)
	d.peers.mu.Unlock()
	for _, n := range d.cfg.State.Nodes() {
		if n.DeadFor(d.cfg.Now()) > 0 {
			continue
		}
		if has, met := steps[n.ID]; met && has != 0 && has != step+1 || !met && d.session(n.ID) == nil {
			names = append(names, n.ID)
		}
	}
	return names
}

// Using names the connected nodes that have authenticated with a token.
func (d *Sessions) Using(token string) (names []string) {
	for _, s := range d.covered(func(string, map[string]string) bool { return token != "" }) {
		if s.by == token {
			names = append(names, s.join.ID)
		}
	}
	slices.Sort(names)
	return names
}

// ForgetToken reports whether this keeper has sent the fleet's secret to a node with the token.
func (d *Sessions) ForgetToken(token string) bool {
	_, had := d.informed.LoadAndDelete(token)
	return had
}

// ExternalNATS reports whether a node uses an external NATS.
func (d *Sessions) ExternalNATS() bool {
	d.peers.mu.Lock()
	defer d.peers.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(d.peers.all)), func(p keeperapi.Peer) bool { return p.Address == keeperapi.PeerElsewhere })
}
