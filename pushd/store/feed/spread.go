package feed

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

const (
	spreadMax    = time.Second // for a node to apply a change
	spreadsAtMax = 1024        // that a node serves at a time
)

// spreadRequest asks a node to apply a user's follow record.
type spreadRequest struct {
	User []byte `json:"user"`
	Seq  uint64 `json:"seq"`
}

// spreadResponse says that the node has applied it. A forwarder adds what it knows of its gateways.
type spreadResponse struct {
	Gateways uint64   `json:"gateways,omitempty"` // the digest of their names
	WithUser []string `json:"with_user,omitempty"`
}

// digest stands for a set of node names. The digest of a union is the sum of its parts.
func digest(nodes []string) (sum uint64) {
	for _, node := range nodes {
		h := store.Hash([]byte(node))
		sum += h * (h>>32 | 1)
	}
	return sum
}

// spread waits until the other nodes on which a user has connections have applied the user's
// follows. It asks the forwarders, and the gateways that they name. It is false if a node has not confirmed within
// a second, or if the forwarders do not know of all gateways: the caller must ask every node then.
// A gateway passes its own name as ownGateway.
func (n *node) spread(ctx context.Context, user string, ownGateway ...string) bool {
	forwarders, gateways := n.config.Peers()
	if len(forwarders)+len(gateways) == 0 {
		return true
	}
	_, seq, err := n.client.FollowsOf(ctx, user)
	if err != nil {
		return false
	}
	request, _ := json.Marshal(spreadRequest{[]byte(user), seq})
	responses, ok := n.askNodes(ctx, forwarders, request)
	responses = append(responses, n.role.gatewaysOf(user))
	gateways = append(gateways, ownGateway...)
	var all spreadResponse
	for _, r := range responses {
		all.Gateways += r.Gateways
		all.WithUser = append(all.WithUser, r.WithUser...)
	}
	if !ok || all.Gateways != digest(gateways) {
		return false
	}
	_, ok = n.askNodes(ctx, slices.DeleteFunc(all.WithUser, func(node string) bool { return node == n.config.Node }), request)
	return ok
}

// askNodes returns the responses that come in time. It is false if any is missing.
func (n *node) askNodes(ctx context.Context, nodes []string, request []byte) (responses []spreadResponse, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, spreadMax)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, node := range nodes {
		all.Go(func() {
			var r spreadResponse
			m, err := n.client.Conn.RequestWithContext(ctx, nodeSubject(subjectSpread, node), request)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && json.Unmarshal(m.Data, &r) == nil {
				responses = append(responses, r)
			}
		})
	}
	all.Wait()
	return responses, len(responses) == len(nodes)
}

// serveSpread answers the requests of Spread until ctx is done.
func (n *node) serveSpread(ctx context.Context, tasks *sync.WaitGroup) error {
	serving := make(chan struct{}, spreadsAtMax)
	sub, err := n.client.Subscribe(nodeSubject(subjectSpread, n.config.Node), func(m *nats.Msg) {
		select {
		case serving <- struct{}{}:
			tasks.Go(func() {
				defer func() { <-serving }()
				n.answerSpread(ctx, m)
			})
		default:
			_ = m.Respond(nil) // a refusal
		}
	})
	if err != nil {
		return err
	}
	tasks.Go(func() {
		<-ctx.Done()
		sub.Close()
	})
	return nil
}

func (n *node) answerSpread(ctx context.Context, m *nats.Msg) {
	ctx, cancel := context.WithTimeout(ctx, spreadMax)
	defer cancel()
	var q spreadRequest
	if json.Unmarshal(m.Data, &q) != nil || n.awaitApplied(ctx, string(q.User), q.Seq) != nil {
		return
	}
	n.config.Joined(string(q.User))
	response, _ := json.Marshal(n.role.gatewaysOf(string(q.User)))
	_ = m.Respond(response) // the other node treats this one as silent
}
