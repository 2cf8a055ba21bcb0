// Package keepers runs a node's side of the keepers: its session with them, the renewal of its certificate, and the
// embedded keeper.
package keepers

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/cluster/follow"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

// Config has the dependencies of a Session.
type Config struct {
	Node *config.Config
	// Follow has the node's state and hooks. New adds the client, and the fields that follow from Node.
	Follow follow.Config
	// OpenEmbedded opens the keeper inside the process.
	OpenEmbedded func() (follow.Member, error)
}

// Session does nothing with --keeper off.
type Session struct {
	// Follower is nil on a node without keepers, and on a joined shadow.
	Follower *follow.Follower
	// Renewer is nil without --identity-dir.
	Renewer *identity.Renewer

	host      identity.Dir
	addresses []string
	peers     *follow.Peers  // nil on a node that stands alone
	embedded  *follow.Inside // nil with separate keepers
	log       *slog.Logger
	stop      context.CancelCauseFunc // nil before Start
	running   sync.WaitGroup
}

// New puts the knob values that the node last held in force. It does not contact the keepers.
func New(c Config) (*Session, error) {
	s := &Session{host: identity.Dir(c.Node.Keeper.IdentityDir), addresses: c.Node.Keeper.Addresses, peers: c.Follow.Peers, log: c.Follow.Log}
	switch {
	case c.Node.JoinedShadow():
		return s, s.prepareShadow(c)
	case c.Node.Keeper.Off():
		return s, nil
	}
	return s, s.prepare(c)
}

func (s *Session) prepare(c Config) error {
	node, f := c.Node, c.Follow
	addresses := s.addresses
	f.Mode = pushdapi.FollowKeepers
	if node.Keeper.Embedded() {
		addresses = []string{node.KeeperSocket()}
		f.Mode = pushdapi.FollowEmbedded
		s.embedded = follow.NewInside(c.OpenEmbedded, s.log)
	}
	options, err := node.KeeperClient(textfile.ReadRaw)
	if err != nil {
		return err
	}
	options.UserAgent = "pushd/" + build.Version
	f.Client = keeperapi.NewClient(addresses, options)
	if dir := identity.Dir(node.Keeper.IdentityDir); dir != "" {
		s.Renewer, err = identity.NewRenewer(identity.Config{Dir: dir, Part: keeperapi.PartNode, Address: dir.Advertised(node.API.Advertise, node.API.Cert),
			Gateway: node.JoinedGateway(), Announced: s.trustRevision, Installed: f.Client.SetAddresses, Log: s.log})
		if err != nil {
			return err
		}
		f.Client.SetAddresses(s.Renewer.Keepers())
	}
	f.ID, f.Dir, f.Version = node.NodeName, node.StateDir, build.Version
	f.Address, f.Labels = apiAddress(node), node.Keeper.LabelMap()
	f.AddLoad = func(load map[string]float64) {
		c.Follow.AddLoad(load)
		if replicaStalled(f.Stats()) {
			load[keeperapi.LoadReplicaStalled] = 1
		}
	}
	s.Follower, err = follow.New(f)
	if err != nil {
		return fmt.Errorf("%w; choose a writable directory with --state-dir, or run with --keeper off", err)
	}
	return nil
}

// replicaStalled reports whether pushctl store would show the node's replica as not in sync. s may be nil.
func replicaStalled(s *pushdapi.Stats) bool {
	if s == nil || s.StoreDisk == nil {
		return false
	}
	return s.StoreDisk.Failed || s.Inbox != nil && s.Inbox.State != nil &&
		slices.ContainsFunc(s.Inbox.State.Replicas, func(r pushdapi.ReplicaState) bool { return r.Node == s.Node && !r.InSync })
}

// prepareShadow lets a joined shadow poll the keepers for its certificate and the operators' tokens.
func (s *Session) prepareShadow(c Config) (err error) {
	book := c.Follow.Tokens
	s.Renewer, err = identity.NewRenewer(identity.Config{
		Dir: identity.Dir(c.Node.Keeper.IdentityDir), Part: keeperapi.PartNode, Log: s.log,
		Announced: func() uint64 { return 0 },
		Tokens: func(tokens []keeperapi.Token) {
			if book.Hash() != keeperapi.TokensHash(tokens) {
				book.Take(tokens)
			}
		},
	})
	return err
}

// apiAddress returns "" if the kernel has yet to choose the port.
func apiAddress(node *config.Config) string {
	switch {
	case node.API.On():
		return node.API.URL()
	case strings.HasSuffix(node.Private, ":0"):
		return ""
	}
	return node.Private
}

// trustRevision is identity.Config.Announced.
func (s *Session) trustRevision() uint64 {
	if s.peers == nil || !s.Follower.Session().Connected {
		return 0
	}
	others, _ := s.peers.Others()
	return others.TrustRevision
}

// String names the keepers, for the log.
func (s *Session) String() string {
	if s.embedded != nil {
		return strings.TrimSpace("inside " + s.embedded.Addr())
	}
	return strings.Join(s.addresses, ",")
}

// StartEmbedded opens the embedded keeper, if the node has one. Only one process may have it open.
func (s *Session) StartEmbedded() error {
	if s.embedded == nil {
		return nil
	}
	return s.embedded.Start()
}

// Metrics returns the function that writes the embedded keeper's metrics, or nil.
func (s *Session) Metrics() func(*prom.Page) {
	if s.embedded == nil {
		return nil
	}
	return s.embedded.Metrics
}

// Start follows the keepers until Close.
func (s *Session) Start() {
	ctx, cancel := context.WithCancelCause(context.Background())
	s.stop = cancel
	if s.Renewer != nil {
		s.running.Go(func() { s.Renewer.Run(ctx) })
	}
	if s.Follower != nil {
		s.running.Go(func() { s.Follower.Run(ctx) })
	}
	if s.Follower != nil && s.host != "" {
		s.running.Go(func() { s.stopIfCopy(ctx) })
	}
}

// stopIfCopy ends the requests to the keepers once they have refused this machine as a copy. The marker then ends the process.
func (s *Session) stopIfCopy(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-pulse.After(time.Second):
		}
		if why := s.Follower.Session().NameTaken; identity.IsCopyRefusal(why) {
			s.stop(nil)
			s.log.Error("the keepers have refused this node permanently", "why", why)
			if err := s.host.MarkCopy(); err != nil {
				s.log.Error("cannot record that this machine is a copy; stop it", "err", err)
			}
			return
		}
	}
}

// Close ends the session, and closes the embedded keeper.
func (s *Session) Close(ctx context.Context) { s.end(ctx, nil) }

// HandOver is Close in a live upgrade, after which the keepers still count the node as running.
func (s *Session) HandOver(ctx context.Context) { s.end(ctx, keeperapi.ErrHandedOver) }

func (s *Session) end(ctx context.Context, cause error) {
	if s.stop != nil {
		s.stop(cause)
		s.running.Wait()
	}
	if s.embedded == nil {
		return
	}
	if err := s.embedded.End(ctx); err != nil {
		s.log.Warn("the embedded keeper did not shut down cleanly", "err", err)
	}
}
