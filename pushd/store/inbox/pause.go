package inbox

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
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
func (b *Inbox) settleMax() time.Duration { return b.Knobs.Timeout.Get() / 10 }
func (b *Inbox) pauseMax() time.Duration  { return b.Knobs.Timeout.Get() / 2 }

// PauseWrites calls change while the nodes of the fleet hold their writes back, and moves the nodes
// without a replica away from this node's NATS server. It waits a tenth of inbox.timeout for nodes
// that do not answer, and the context of change ends after half of inbox.timeout.
func (b *Inbox) PauseWrites(ctx context.Context, change func(context.Context)) {
	ctx, cancel := context.WithTimeout(ctx, b.pauseMax())
	defer cancel()
	server := []byte(b.Conn.ConnectedServerName())
	b.requestPause(ctx, server)
	change(ctx)
	_ = b.Conn.Publish(subjectResume, server) // without it, a pause ends after pauseMax
}

func (b *Inbox) requestPause(ctx context.Context, server []byte) {
	ctx, cancel := context.WithTimeout(ctx, b.settleMax())
	defer cancel()
	answers, err := b.Conn.SubscribeSync(nats.NewInbox())
	if err != nil {
		return
	}
	defer func() { _ = answers.Unsubscribe() }()
	nodes := 1
	if b.Peers != nil {
		forwarders, gateways := b.Peers()
		nodes += len(forwarders) + len(gateways)
	}
	for err = b.Conn.PublishRequest(subjectPause, answers.Subject, server); err == nil && nodes > 0; nodes-- {
		_, err = answers.NextMsgWithContext(ctx)
	}
}

// pause returns when writes may be sent again.
func (w *writer) pause(ctx context.Context, request *nats.Msg) {
	b := w.b
	ctx, cancel := context.WithTimeout(ctx, b.pauseMax())
	defer cancel()
	w.awaitLanded(ctx)
	stopping := map[string]bool{} // servers that have not sent their resume; several may stop at once
	mustMove := false
	for m := request; ; {
		if server := string(m.Data); m.Subject == subjectPause {
			stopping[server] = true
			mustMove = mustMove || b.Receivers != nil && server == b.Conn.ConnectedServerName()
			_ = m.Respond(nil) // the other node waits no longer than settleMax
		} else if delete(stopping, server); len(stopping) == 0 {
			break
		}
		select {
		case m = <-w.pauses:
		case <-ctx.Done():
			return
		}
	}
	if mustMove {
		_ = b.Conn.ForceReconnect() // to the next store node; fails only for a closed connection
	}
	b.awaitLeader(ctx)
}

// awaitLeader returns when the leader of the message stream gets this node's writes. It finds that
// out with a write that every leader refuses.
func (b *Inbox) awaitLeader(ctx context.Context) {
	probe := &nats.Msg{Subject: subjectGroup + "=", Header: nats.Header{nats.ExpectedStreamHdr: {"none"}}}
	for wait := 50 * time.Millisecond; ctx.Err() == nil; {
		soon, cancel := context.WithTimeout(ctx, wait)
		_, err := b.Conn.RequestMsgWithContext(soon, probe)
		if cancel(); err == nil {
			return
		}
		if errors.Is(err, context.DeadlineExceeded) { // it went to the previous leader, or the way is long
			wait *= 2
		}
		sleep(ctx, readyPoll)
	}
}
