package msglog

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// JetStream drops the writes that are under way when its leader changes, without an answer. Sending
// them again could double or reorder messages. So all nodes pause their writes for a planned change.
// Both requests carry the name of the NATS server that is about to stop.
const (
	subjectPauses = "push.y.*"
	subjectPause  = "push.y.pause"  // answered when the node has no write under way
	subjectResume = "push.y.resume" // the streams have their new leaders
)

// The limits of a pause are shares of inbox.timeout, so that the writes that wait do not expire.
func settleMax(c *streams.Client) time.Duration { return c.Knobs.Timeout.Get() / 10 }

func pauseMax(c *streams.Client) time.Duration { return c.Knobs.Timeout.Get() / 2 }

// PauseWrites calls change while the nodes of the fleet hold their writes back, and moves the nodes
// without a replica away from this node's NATS server. It waits a tenth of inbox.timeout for nodes
// that do not answer, and the context of change ends after half of inbox.timeout.
func (w *Writer) PauseWrites(ctx context.Context, change func(context.Context)) {
	ctx, cancel := context.WithTimeout(ctx, pauseMax(w.client))
	defer cancel()
	server := []byte(w.client.Conn.ConnectedServerName())
	w.requestPause(ctx, server)
	change(ctx)
	_ = w.client.Conn.Publish(subjectResume, server) // without it, a pause ends after pauseMax
}

func (w *Writer) requestPause(ctx context.Context, server []byte) {
	ctx, cancel := context.WithTimeout(ctx, settleMax(w.client))
	defer cancel()
	responses, err := w.client.Conn.SubscribeSync(nats.NewInbox())
	if err != nil {
		return
	}
	defer func() { _ = responses.Unsubscribe() }()
	storeNodes, gateways := w.config.Peers()
	nodes := 1 + len(storeNodes) + len(gateways)
	for err = w.client.Conn.PublishRequest(subjectPause, responses.Subject, server); err == nil && nodes > 0; nodes-- {
		_, err = responses.NextMsgWithContext(ctx)
	}
}

// pause returns when writes may be sent again.
func (w *Writer) pause(ctx context.Context, request *nats.Msg) {
	ctx, cancel := context.WithTimeout(ctx, pauseMax(w.client))
	defer cancel()
	w.awaitIdle(ctx)
	stopping := map[string]bool{} // servers that have not sent their resume; several may stop at once
	mustMove := false
	for m := request; ; {
		if server := string(m.Data); m.Subject == subjectPause {
			stopping[server] = true
			mustMove = mustMove || w.config.Gateway && server == w.client.Conn.ConnectedServerName()
			_ = m.Respond(nil) // the other node waits no longer than settleMax
		} else {
			delete(stopping, server)
		}
		if len(stopping) == 0 {
			break
		}
		select {
		case m = <-w.pauses:
		case <-ctx.Done():
			return
		}
	}
	if mustMove {
		_ = w.client.Conn.ForceReconnect() // to the next store node; fails only for a closed connection
	}
	awaitLeader(ctx, w.client.Conn)
}

// awaitLeader returns when the leader of the message stream gets this node's writes. It finds that
// out with a write that every leader refuses.
func awaitLeader(ctx context.Context, conn *nats.Conn) {
	probe := &nats.Msg{Subject: streams.GroupPrefix + streams.Blank, Header: nats.Header{nats.ExpectedStreamHdr: {"none"}}}
	for wait := 50 * time.Millisecond; ctx.Err() == nil; {
		soon, cancel := context.WithTimeout(ctx, wait)
		_, err := conn.RequestMsgWithContext(soon, probe)
		cancel()
		if err == nil {
			return
		}
		if errors.Is(err, context.DeadlineExceeded) { // it went to the previous leader, or the way is long
			wait = backoff.Next(wait, wait, streams.StallMax)
		}
		streams.Sleep(ctx, streams.ReadyPoll)
	}
}
