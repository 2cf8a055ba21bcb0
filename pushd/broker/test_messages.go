package broker

import (
	"bytes"
	"context"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// The nodes send each other test messages. These take the path of other messages from the entry node to the
// recipient's node, but appear in no count, history or tee.

// testLifetime is the time to live of a stored test message.
const testLifetime = time.Minute

// SendTest publishes a test message to a name that begins with push.PathUser. data is a JSON value. It reports
// whether the node has taken the message, and does not wait for its outcome.
func (p *Broker) SendTest(ctx context.Context, user string, data []byte, stored bool) bool {
	if !p.acquireUnless(ctx.Done()) {
		return false
	}
	defer p.release()
	if p.moved.Load() || p.draining.Load() {
		return false
	}
	m := message.Message{User: message.NewText(user), Data: data, Class: push.ClassStored}
	if stored {
		return p.Inbox.Write(&store.Write{To: m.User.Val, Data: m.AppendTail(nil, &m.User), Until: time.Now().Add(testLifetime).UnixMilli()})
	}
	var body handover.Enc
	body.Bytes(fieldUser, m.User.Raw)
	body.Bytes(fieldData, data)
	return p.Fleet.Publish(routing.Publisher{}, []routing.Message{{To: p.Fleet.NameOf(false, m.User.Val), Body: body}}) == 1
}

// takeTest passes a message to Config.TestArrived if it is a test message. seq is its position in the store, or 0.
func (p *Broker) takeTest(user, text []byte, seq uint64) bool {
	if !bytes.HasPrefix(user, []byte(push.PathUser)) || p.TestArrived == nil {
		return false
	}
	p.TestArrived(string(user), string(text), seq)
	return true
}
