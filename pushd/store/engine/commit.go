package engine

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store/engine/filestore"
)

// A server without replicas syncs after each record, so a disk with 1,000 syncs a second would store 1,000 messages.
// The server therefore diverts the writes of all its clients to a committer. That passes the waiting writes on without
// their syncs, syncs once, and only then passes the server's responses back. The writers do not notice it.
//
// A reader can get a record before its sync; see rebooted.
const (
	divertedPrefix = "push.commit." // followed by the stream's name, and the subject of the write
	passedPrefix   = "push.append." // followed by the subject of the write, to which the server maps it back
)

// Limits of the writes that share a sync.
const (
	commitWrites = 1024
	commitBytes  = 4 << 20
)

// committer shares the syncs of one stream. It belongs to the goroutine of run.
type committer struct {
	*Replica
	stream    string
	conn      *nats.Conn
	writes    *nats.Subscription
	inbox     string // followed by the number of a write
	responses chan *nats.Msg
	passed    uint64 // the number of the next write
}

// newCommitter diverts the writes to the subjects with these prefixes. After an error, the server syncs each write.
func (r *Replica) newCommitter(stream string, prefixes []string) (*committer, error) {
	conn, err := r.transport.Local()
	if err != nil {
		return nil, err
	}
	// The second half of responses is for those that come after their commit has given up.
	c := &committer{Replica: r, stream: stream, conn: conn, inbox: nats.NewInbox() + ".", responses: make(chan *nats.Msg, 2*commitWrites)}
	if c.writes, err = conn.SubscribeSync(c.diverted() + ">"); err != nil {
		return nil, err
	}
	_, err = conn.ChanSubscribe(c.inbox+"*", c.responses)
	if err := errors.Join(err, c.writes.SetPendingLimits(-1, -1), conn.Flush()); err != nil { // the writers limit their writes
		return nil, err
	}
	account := r.server.GlobalAccount()
	for _, prefix := range prefixes {
		err = errors.Join(err, account.AddMapping(passedPrefix+prefix+">", prefix+">"), account.AddMapping(prefix+">", c.diverted()+prefix+">"))
	}
	if err != nil {
		for _, prefix := range prefixes {
			account.RemoveMapping(prefix + ">")
		}
	}
	return c, err
}

func (c *committer) diverted() string { return divertedPrefix + c.stream + "." }

// run commits writes until the engine ends.
func (c *committer) run() {
	for c.ended.Err() == nil && !c.conn.IsClosed() {
		if writes := c.nextWrites(); len(writes) > 0 {
			c.commit(writes)
		}
	}
}

// nextWrites waits for a write, and returns it with those that have arrived behind it.
func (c *committer) nextWrites() (writes []*nats.Msg) {
	for size := 0; len(writes) < commitWrites && size < commitBytes; {
		if waiting, _, _ := c.writes.Pending(); waiting == 0 && len(writes) > 0 {
			break
		}
		m, err := c.writes.NextMsgWithContext(c.ended)
		if err != nil {
			break
		}
		writes, size = append(writes, m), size+len(m.Data)
	}
	return writes
}

// commit stores writes, and responds to each. A write without a response times out at its writer.
func (c *committer) commit(writes []*nats.Msg) {
	var responses []*nats.Msg
	var err error
	pass := func() { responses = c.pass(writes) }
	c.server.commits.RLock()
	if len(writes) == 1 {
		pass()
	} else {
		err = filestore.SyncOnce(c.server.Server, c.stream, pass)
	}
	c.server.commits.RUnlock()
	if err != nil {
		c.log.Error("cannot sync stored data, so its writes fail: check the disk", "stream", c.stream, "err", err)
		return
	}
	for i, r := range responses {
		if r != nil && writes[i].Reply != "" {
			_ = c.conn.PublishMsg(&nats.Msg{Subject: writes[i].Reply, Header: r.Header, Data: r.Data}) // the writer times out
		}
	}
}

// pass gives writes to the stream, and returns the response to each, or nil if there was none.
func (c *committer) pass(writes []*nats.Msg) []*nats.Msg {
	first, missing := c.passed, 0
	for _, w := range writes {
		subject := passedPrefix + strings.TrimPrefix(w.Subject, c.diverted())
		if c.conn.PublishMsg(&nats.Msg{Subject: subject, Reply: c.inbox + strconv.FormatUint(c.passed, 10), Header: w.Header, Data: w.Data}) == nil {
			missing++
		}
		c.passed++
	}
	responses := make([]*nats.Msg, len(writes))
	check := time.NewTicker(100 * time.Millisecond)
	defer check.Stop()
	for began := time.Now(); missing > 0; {
		select {
		case r := <-c.responses:
			number, err := strconv.ParseUint(strings.TrimPrefix(r.Subject, c.inbox), 10, 64)
			if i := number - first; err == nil && i < uint64(len(writes)) && responses[i] == nil {
				responses[i] = r
				missing--
			}
		case <-check.C:
			if c.ended.Err() != nil || time.Since(began) > askMax || !c.server.writes() { // a failed stream does not respond
				return responses
			}
		}
	}
	return responses
}
