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

	"github.com/pushfleet/pushfleet/internal/keeperapi"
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
	e         *Engine
	token     string
	exclusive bool // it refuses all other clients
}

func newSystemLogin(e *Engine) *systemLogin { return &systemLogin{e: e, token: rand.Text()} }

// Check implements server.Authentication.
func (l *systemLogin) Check(c server.ClientAuthentication) bool {
	if subtle.ConstantTimeCompare([]byte(c.GetOpts().Token), []byte(l.token)) == 1 {
		c.RegisterUser(&server.User{Account: l.e.server.SystemAccount()})
		return true
	}
	return !l.exclusive
}

// replaceLost removes lost members for which the cluster has a substitute, until the engine ends.
// JetStream then copies their streams to the substitute. Only the cluster's leader acts.
func (e *Engine) replaceLost(login *systemLogin) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for leading := (time.Time{}); ; {
		select {
		case <-e.ended:
			return
		case <-tick.C:
		}
		e.countLeaderless()
		if !e.server.JetStreamIsLeader() {
			leading = time.Time{}
			e.restoreMajority(login)
			continue
		}
		if leading.IsZero() {
			leading = time.Now()
		}
		info, err := e.report(nil)
		if err != nil || info.Meta == nil {
			continue
		}
		peers, _ := e.Peers()
		lost := lostMember(info.Meta.Replicas, peers, time.Since(leading))
		if lost == nil {
			continue
		}
		if err := e.removeMember(login, lost.Peer); err != nil {
			e.cfg.Log.Warn("cannot remove a lost replica of the store; retrying", "node", lost.Name, "err", err)
		} else {
			e.cfg.Log.Warn("removed a lost replica of the store; another store node gets a copy", "node", lost.Name)
		}
	}
}

// countLeaderless must be called once a second. A member without a leader can still call itself current.
func (e *Engine) countLeaderless() {
	info, err := e.report(nil)
	if err == nil && info.Meta != nil && info.Meta.Size > copies && (info.Meta.Leader == "" || !e.server.JetStreamIsCurrent()) {
		e.leaderless.Add(int64(time.Second))
		return
	}
	e.leaderless.Store(0)
}

// StuckInReplacement reports whether the cluster has lost its majority before it could remove a replaced member.
// Its streams still take writes, but no consumer can be created.
func (e *Engine) StuckInReplacement() bool { return time.Duration(e.leaderless.Load()) > electionMax }

// restoreMajority lets two of four members elect a leader, after a replica and its first successor have both been
// replaced. Each decision so far has reached three members, and so one of these two. No other pair can do the same,
// because this needs routes to all replicas that the keepers list. The usual quorum returns with the third member.
func (e *Engine) restoreMajority(login *systemLogin) {
	if !e.StuckInReplacement() || !e.reachesAllReplicas() {
		return
	}
	if info, err := e.report(nil); err != nil || info.Meta == nil || info.Meta.Size != copies+1 {
		return
	}
	e.leaderless.Store(0)
	// All servers respond, and the new one refuses, so only the next election tells the result.
	err := e.askSystem(context.Background(), login, server.JSApiMetaRescue, server.JSApiMetaRescueRequest{QuorumNeeded: copies - 1})
	e.cfg.Log.Warn("two members of the store were replaced in a row, so the other two elect a leader without them", "response", err)
}

func (e *Engine) reachesAllReplicas() bool {
	routes, err := e.server.Routez(nil)
	if err != nil {
		return false
	}
	peers, _ := e.Peers()
	reached := 1
	for _, p := range peers {
		if p.Copies != "" && slices.ContainsFunc(routes.Routes, func(r *server.RouteInfo) bool { return r.RemoteName == p.ID }) {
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

func (e *Engine) removeMember(login *systemLogin, peer string) error {
	return e.askSystem(context.Background(), login, server.JSApiRemoveServer, server.JSApiMetaServerRemoveRequest{Peer: peer})
}

// askSystem sends a request that only the system account may send.
func (e *Engine) askSystem(ctx context.Context, login *systemLogin, subject string, request any) error {
	c, err := nats.Connect("", nats.InProcessServer(e.server), nats.Token(login.token))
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
