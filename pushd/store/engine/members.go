package engine

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// A new store node joins the JetStream cluster by itself, but gets no stream while the lost node is
// still a member. lostAfter is how long a member must have been silent before it is removed. It is short,
// because until then the cluster has four members, and one more failure takes its majority.
const lostAfter = 3 * time.Second

// electionMax is longer than the cluster needs to replace a dead leader.
const electionMax = 15 * time.Second

// systemLogin lets this process into the system account, which alone may remove a member. All other
// clients have passed TLS, and stay in the global account.
type systemLogin struct {
	server    *natsServer
	token     string
	exclusive bool // it refuses all other clients
}

func newSystemLogin(s *natsServer) *systemLogin { return &systemLogin{server: s, token: rand.Text()} }

// Check implements server.Authentication.
func (l *systemLogin) Check(c server.ClientAuthentication) bool {
	if subtle.ConstantTimeCompare([]byte(c.GetOpts().Token), []byte(l.token)) == 1 {
		c.RegisterUser(&server.User{Account: l.server.SystemAccount()})
		return true
	}
	return !l.exclusive
}

// replaceLost removes lost members for which the cluster has a substitute, until the engine ends.
// JetStream then copies their streams to the substitute. Only the cluster's leader acts.
func (r *Replica) replaceLost() {
	for leading := (time.Time{}); r.ended.wait(pulse.After(time.Second)); {
		r.countLeaderless()
		if !r.server.JetStreamIsLeader() {
			leading = time.Time{}
			r.restoreMajority()
			continue
		}
		if leading.IsZero() {
			leading = time.Now()
		}
		info, err := r.server.report(nil)
		if err != nil || info.Meta == nil {
			continue
		}
		peers, _ := r.transport.Peers()
		lost := lostMember(info.Meta.Replicas, peers, time.Since(leading))
		if lost == nil {
			continue
		}
		if err := r.server.removeMember(lost.Peer); err != nil {
			r.log.Warn("cannot remove a lost replica of the store; retrying", "node", lost.Name, "err", err)
		} else {
			r.log.Warn("removed a lost replica of the store; another store node gets a copy", "node", lost.Name)
		}
	}
}

// countLeaderless must be called once a second. A member without a leader can still call itself current.
func (r *Replica) countLeaderless() {
	info, err := r.server.report(nil)
	if err == nil && info.Meta != nil && info.Meta.Size > copies && (info.Meta.Leader == "" || !r.server.JetStreamIsCurrent()) {
		r.leaderless.Add(int64(time.Second))
		return
	}
	r.leaderless.Store(0)
}

// StuckInReplacement reports whether the cluster has lost its majority before it could remove a replaced member.
// Its streams still take writes, but no consumer can be created.
func (r *Replica) StuckInReplacement() bool { return time.Duration(r.leaderless.Load()) > electionMax }

// restoreMajority lets two of four members elect a leader, after a replica and its first successor have both been
// replaced. Each decision so far has reached three members, and so one of these two. No other pair can do the same,
// because this needs routes to all replicas that the keepers list. The usual quorum returns with the third member.
func (r *Replica) restoreMajority() {
	if !r.StuckInReplacement() || !r.reachesAllReplicas() {
		return
	}
	if info, err := r.server.report(nil); err != nil || info.Meta == nil || info.Meta.Size != copies+1 {
		return
	}
	r.leaderless.Store(0)
	// All servers respond, and the new one refuses, so only the next election tells the result.
	err := r.server.askSystem(context.Background(), server.JSApiMetaRescue, server.JSApiMetaRescueRequest{QuorumNeeded: copies - 1})
	r.log.Warn("two members of the store were replaced in a row, so the other two elect a leader without them", "response", err)
}

func (r *Replica) reachesAllReplicas() bool {
	routes, err := r.server.Routez(nil)
	if err != nil {
		return false
	}
	peers, _ := r.transport.Peers()
	reached := 1
	for _, p := range peers {
		if p.Copies != "" && slices.ContainsFunc(routes.Routes, func(route *server.RouteInfo) bool { return route.RemoteName == p.ID }) {
			reached++
		}
	}
	return reached >= copies
}

// lostMember returns a follower that is silent and that the keepers no longer list as a store node,
// provided that enough other members answer. leading is how long this server has been the leader.
func lostMember(followers []*server.PeerInfo, peers []keeperapi.Peer, leading time.Duration) (lost *server.PeerInfo) {
	answering := 1
	for _, f := range followers {
		silent := f.Active
		if silent == 0 { // this leader has never heard from it
			silent = leading
		}
		listed := slices.ContainsFunc(peers, func(p keeperapi.Peer) bool { return p.ID == f.Name && p.Copies != "" })
		switch {
		case listed && f.Current && !f.Offline:
			answering++
		case !listed && silent >= lostAfter:
			lost = f
		}
	}
	if answering < copies {
		return nil
	}
	return lost
}

func (n *natsServer) removeMember(peer string) error {
	return n.askSystem(context.Background(), server.JSApiRemoveServer, server.JSApiMetaServerRemoveRequest{Peer: peer})
}

// askSystem sends a request that only the system account may send.
func (n *natsServer) askSystem(ctx context.Context, subject string, request any) error {
	c, err := nats.Connect("", nats.InProcessServer(n.Server), nats.Token(n.login.token))
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, consultMax)
	defer cancel()
	var response server.ApiResponse
	if err := ask(ctx, c, subject, request, &response); err != nil {
		return err
	}
	if response.Error != nil {
		return fmt.Errorf("JetStream rejected the request: %w", response.Error)
	}
	return nil
}
