package broker

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// Relay does the fleet's work on this node's connections. It runs tasks one at a time, in the order
// in which they were added, and under a slot of publish.concurrency. A goroutine that adds tasks
// runs them itself if no other one is at it, which saves waking a thread.
type Relay struct {
	b          *batch // belongs to the running task
	results    []message.Outcome
	from       routing.Source
	message    message.Message // being added
	mark       uint64          // its ID in the replay buffers of all nodes; 0 if it has none
	retainedAt int64           // see retained.Value.Stamp

	mu      sync.Mutex
	tasks   []func()
	running bool // a goroutine runs the tasks
	started bool // a goroutine waits for a slot to do so
	closed  bool
	idle    sync.Cond
}

// relayTasks is the length of the queue at which publishers and links wait.
const relayTasks = 256

// NewRelay makes the node's relay.
func (p *Broker) NewRelay() *Relay {
	r := &Relay{b: p.newBatch()}
	r.b.relay, r.idle.L = r, &r.mu
	return r
}

// Begin takes a slot of publish.concurrency until End. It returns false, and there is nothing to
// end, if the successor process has taken over.
func (r *Relay) Begin() bool {
	p := r.b.p
	for {
		p.slots <- struct{}{}
		if p.moved.Load() {
			p.release()
			return false
		}
		if r.admits() {
			return true
		}
		p.release()
		p.relayWait.L.Lock()
		for !r.admits() && !p.moved.Load() {
			p.relayWait.Wait()
		}
		p.relayWait.L.Unlock()
	}
}

// admits reports whether the relay takes new work. A pause waits for the outcomes of this node's messages, and
// some of these come back here.
func (r *Relay) admits() bool {
	p := r.b.p
	return !r.Full() && (p.paused.Load() == nil || p.awaitsFleet())
}

// wakeRelay must follow every change that can make Relay.admits true. The caller must not hold Relay.mu.
func (p *Broker) wakeRelay() {
	p.relayWait.L.Lock()
	defer p.relayWait.L.Unlock()
	p.relayWait.Broadcast()
}

// End is described at Begin.
func (r *Relay) End() { r.b.p.release() }

// Add queues a task. Run or Start must follow.
func (r *Relay) Add(task func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.b.p.posting.Add(1) // a Hold waits for it
		r.tasks = append(r.tasks, task)
	}
}

// Full reports whether the queue is too long for new work.
func (r *Relay) Full() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.tasks) >= relayTasks && !r.closed
}

// Run runs the queued tasks, unless another goroutine does. The caller holds a slot.
func (r *Relay) Run() {
	r.mu.Lock()
	tasks := r.tasks
	if r.running || r.closed || len(tasks) == 0 {
		r.mu.Unlock()
		return
	}
	r.running, r.tasks = true, nil
	r.mu.Unlock()
	if len(tasks) >= relayTasks {
		r.b.p.wakeRelay()
	}
	for _, task := range tasks {
		if !r.b.p.moved.Load() {
			task()
		}
		r.b.p.posting.Add(-1)
	}
	r.mu.Lock()
	r.running = false
	r.idle.Broadcast()
	r.mu.Unlock()
	r.Start()
}

// Start is Run for a caller without a slot. It does not wait.
func (r *Relay) Start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running || r.started || r.closed || len(r.tasks) == 0 {
		return
	}
	r.started = true
	go func() { // ends with the tasks
		r.b.p.slots <- struct{}{} // not acquire: a Hold waits for these tasks
		defer r.b.p.release()
		r.mu.Lock()
		r.started = false
		r.mu.Unlock()
		r.Run()
	}()
}

// Close drops the queued tasks, and returns when none is running.
func (r *Relay) Close() {
	defer r.b.p.wakeRelay()
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.closed = true; r.running; {
		r.idle.Wait()
	}
}

func (r *Relay) isClosed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed
}

// Deliver gives messages to this node's connections. Only a task may call it. done is called
// when all outcomes are known, possibly by a loop, so it must not wait.
func (r *Relay) Deliver(bodies [][]byte, from routing.Source, done func([]message.Outcome, *routing.Counts)) {
	b := r.b
	rcpt := b.p.Receipts.OpenReserved()
	b.begin(rcpt)
	r.results, r.from = make([]message.Outcome, 0, len(bodies)), from
	for _, body := range bodies {
		if n := len(r.results); !r.add(body) || len(r.results) == n {
			r.results = append(r.results[:n], message.Routed) // the counts say why it reached nobody
		}
	}
	results := r.results
	b.post(b.p.Knobs.InboxWait.Get())
	if rcpt == nil { // too many are open
		done(slices.Repeat([]message.Outcome{message.Unknown}, len(bodies)), &routing.Counts{})
		return
	}
	rcpt.Then(func() {
		c := rcpt.Counts()
		rcpt.Close()
		var counts routing.Counts
		copy(counts[:], c.Dropped[:])
		counts[push.DropNone], counts[routing.CountKept] = c.Delivered, c.Kept
		done(results, &counts)
	})
}

// Presence updates a group's member list, and sends the frames for that to the members on this node.
// Only a task may call it.
func (r *Relay) Presence(u *message.RosterUpdate) {
	r.b.begin(nil)
	r.b.updateRoster(u)
	r.b.post(r.b.p.Knobs.InboxWait.Get())
}

// Gap tells the connections of some users and groups that they may lack a message, and notes that
// for clients that will resume. Only a task may call it.
func (r *Relay) Gap(missed func(partition.Name) bool, emptyGroups []string) {
	b, p := r.b, r.b.p
	b.begin(nil)
	if missed(0) {
		b.gapToGroup(nil)
	} else {
		for _, h := range p.Router.Interrupt(func(user []byte) bool { return missed(p.Fleet.NameOf(false, user)) }) {
			b.put(h.Loop(), reactor.Item{H: h})
		}
		for _, group := range append(p.Router.GroupNames(), emptyGroups...) {
			if missed(p.Fleet.NameOf(true, []byte(group))) {
				b.gapToGroup([]byte(group))
			}
		}
	}
	for loop, items := range b.items { // a gap is never dropped while the node serves
		for b.items[loop] = nil; len(items) > 0; p.rest(pauseMin) {
			if items = items[p.Loops.Post(loop, items):]; len(items) == 0 || r.isClosed() {
				break
			}
		}
	}
}

// Finished reports the outcomes of messages that were given to Fleet.Publish.
func (r *Relay) Finished(id uint32, results []message.Outcome, counts *routing.Counts) {
	p := r.b.p
	for reason, n := range counts {
		if n > 0 && reason == routing.CountKept {
			p.Receipts.Count(id, receipt.Kept, uint32(n))
		} else if n > 0 {
			p.Receipts.Count(id, push.DropReason(reason), uint32(n))
		}
	}
	var c Counts
	routed := uint32(0)
	for _, result := range results {
		if result&message.Unknown != 0 {
			continue // it stays pending
		}
		switch counter := receipt.CounterOf(result); counter {
		case push.DropNone:
			routed++
		case push.DropUnreachable, push.DropDuplicate:
			c.Dropped[counter]++
		case receipt.Kept:
			c.Kept++
			fallthrough
		default:
			c.Absent++
		}
	}
	if c.Dropped[push.DropUnreachable] > 0 {
		p.recordUnreached(id)
	}
	if int(routed) < len(results) {
		p.count(&c)
		p.Receipts.Settle(id, push.DropUnreachable, uint32(c.Dropped[push.DropUnreachable]))
		p.Receipts.Settle(id, push.DropDuplicate, uint32(c.Dropped[push.DropDuplicate]))
		p.Receipts.Settle(id, receipt.Kept, uint32(c.Kept))
		p.Receipts.Settle(id, receipt.Absent, uint32(c.Absent-c.Kept))
	}
	p.Receipts.Finish(id, routed)
}

// add publishes one message. It returns false if the body is invalid.
func (r *Relay) add(body []byte) bool {
	s := &r.message
	s.Reset()
	r.mark = 0
	way := transit.Way{Sent: r.from.Sent, Routed: r.from.Routed}
	f := handover.Read(body)
	for f.Next() {
		switch f.Num {
		case fieldUser:
			s.User = readText(s, &f)
		case fieldGroup:
			s.Group = readText(s, &f)
		case fieldID:
			s.ID = readText(s, &f)
		case fieldKey:
			s.Key = readText(s, &f)
		case fieldClass:
			s.Class = push.Class(min(f.Uint, uint64(push.ClassCount)-1))
		case fieldTTL:
			s.TTL = time.Duration(min(f.Uint, uint64(message.TTLMax/time.Millisecond))) * time.Millisecond
		case fieldData:
			s.Data = f.Raw
		case fieldLabels:
			cut := len(s.Data) - int(min(f.Uint, uint64(len(s.Data))))
			s.Data, f.Err = s.Data[:cut], s.ParseLabels(s.Data[cut:])
		case fieldRetained:
			s.Retain, r.retainedAt = true, f.Int()
		case fieldMark:
			r.mark = f.Uint
		case fieldPublished:
			way.Published = f.Uint
		default:
			f.Skip()
		}
	}
	if f.Err != nil || len(s.Data) == 0 {
		return false
	}
	r.b.transit = slab.AgeOf(r.b.p.Transit.Arrived(way, r.b.at))
	r.b.add(s)
	return true
}

// readText decodes a string field of a message from another node.
func readText(m *message.Message, f *handover.Fields) message.Text {
	t, ok := m.Unescape(f.Raw)
	if !ok {
		f.Err = errBadString
	}
	return t
}

var errBadString = errors.New("a string has an invalid escape")
