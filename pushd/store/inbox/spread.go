package inbox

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

// Spread waits until the other nodes on which a user has connections have applied the user's
// follows, or have been silent for a second. It asks the forwarders, and the gateways that they name.
// It is false if the forwarders do not know of all gateways: the caller must ask every node then.
func (b *Inbox) Spread(ctx context.Context, user string) bool {
	if b.Peers == nil {
		return true
	}
	forwarders, gateways := b.Peers()
	if len(forwarders)+len(gateways) == 0 {
		return true
	}
	_, seq, err := b.followed(ctx, user)
	if err != nil {
		return false
	}
	request, _ := json.Marshal(spreadRequest{[]byte(user), seq})
	responses, ok := b.askNodes(ctx, forwarders, request)
	if b.forwarding != nil {
		responses = append(responses, b.forwarding.gatewaysOf(user))
	} else {
		gateways = append(gateways, b.Node)
	}
	var all spreadResponse
	for _, r := range responses {
		all.Gateways, all.WithUser = all.Gateways+r.Gateways, append(all.WithUser, r.WithUser...)
	}
	if !ok || all.Gateways != digest(gateways) {
		return false
	}
	_, ok = b.askNodes(ctx, slices.DeleteFunc(all.WithUser, func(node string) bool { return node == b.Node }), request)
	return ok
}

// askNodes returns the responses that come in time. It is false if a node takes no such requests.
func (b *Inbox) askNodes(ctx context.Context, nodes []string, request []byte) (responses []spreadResponse, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, spreadMax)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	ok = true
	for _, node := range nodes {
		all.Go(func() {
			var r spreadResponse
			m, err := b.Conn.RequestWithContext(ctx, nodeSubject(subjectSpread, node), request)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && json.Unmarshal(m.Data, &r) == nil {
				responses = append(responses, r)
			} else if ctx.Err() == nil {
				ok = false
			}
		})
	}
	all.Wait()
	return responses, ok
}

func (f *forwarding) gatewaysOf(user string) spreadResponse {
	all, withUser := f.Gateways(user)
	return spreadResponse{digest(all), withUser}
}

// serveSpread answers the requests of Spread until ctx is done.
func (b *Inbox) serveSpread(ctx context.Context) error {
	serving := make(chan struct{}, spreadsAtMax)
	sub, err := b.Conn.Subscribe(nodeSubject(subjectSpread, b.Node), func(m *nats.Msg) {
		select {
		case serving <- struct{}{}:
			go func() { // ends within spreadMax and a call of Joined
				defer func() { <-serving }()
				b.answerSpread(ctx, m)
			}()
		default:
			_ = m.Respond(nil) // a refusal
		}
	})
	if err == nil {
		context.AfterFunc(ctx, func() { _ = sub.Unsubscribe() })
	}
	return err
}

func (b *Inbox) answerSpread(ctx context.Context, m *nats.Msg) {
	ctx, cancel := context.WithTimeout(ctx, spreadMax)
	defer cancel()
	var q spreadRequest
	if json.Unmarshal(m.Data, &q) != nil || b.follows.reached(ctx, string(q.User), q.Seq) != nil {
		return
	}
	if b.Joined != nil {
		b.Joined(string(q.User))
	}
	var r spreadResponse
	if b.forwarding != nil {
		r = b.forwarding.gatewaysOf(string(q.User))
	}
	response, _ := json.Marshal(r)
	_ = m.Respond(response) // the other node treats this one as silent
}
