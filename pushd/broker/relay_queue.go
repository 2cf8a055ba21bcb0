package broker

import (
	"slices"
	"sync"
)

// Relay does the fleet's work on this node's connections. It runs tasks in the order in which they were added,
// each under a slot of publish.concurrency. Only tasks in different lanes run in parallel. A goroutine that
// adds tasks runs them itself if it can, which saves waking a thread.
type Relay struct {
	// Held reports whether tasks must wait, and must not wait itself. Call Start when it has become false. It may be nil.
	Held func() bool

	p *Broker

	mu      sync.Mutex
	tasks   []relayTask
	running []int // lanes
	started bool  // a goroutine waits for a slot to run tasks
	closed  bool
	idle    sync.Cond
	spare   []*relayBatch
}

type relayTask struct {
	lane int
	run  func()
}

// allLanes is the lane of a task that runs alone.
const allLanes = 0

// relayTasks is the length of the queue at which publishers and links wait.
const relayTasks = 256

// NewRelay makes the node's relay.
func (p *Broker) NewRelay() *Relay {
	r := &Relay{p: p}
	r.idle.L = &r.mu
	return r
}

// Begin takes a slot of publish.concurrency until End. It returns false, and there is nothing to
// end, if the successor process has taken over.
func (r *Relay) Begin() bool {
	p := r.p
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
	p := r.p
	return !r.Full() && (p.paused.Load() == nil || p.awaitsFleet())
}

// wakeRelay must follow every change that can make Relay.admits true. The caller must not hold Relay.mu.
func (p *Broker) wakeRelay() {
	p.relayWait.L.Lock()
	defer p.relayWait.L.Unlock()
	p.relayWait.Broadcast()
}

// End is described at Begin.
func (r *Relay) End() { r.p.release() }

// Add queues a task that runs alone. Run or Start must follow.
func (r *Relay) Add(task func()) { r.AddToLane(allLanes, task) }

// AddToLane is Add for a task that may overtake those of other lanes; see routing.Ticket.
func (r *Relay) AddToLane(lane int, task func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.p.posting.Add(1) // a Hold waits for it
		r.tasks = append(r.tasks, relayTask{lane, task})
	}
}

// Full reports whether the queue is too long for new work.
func (r *Relay) Full() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.tasks) >= relayTasks && !r.closed
}

// next returns the index of the first task that can run now, or -1.
func (r *Relay) next() int {
	switch {
	case r.closed || len(r.tasks) == 0 || slices.Contains(r.running, allLanes) || r.Held != nil && r.Held():
		return -1
	case len(r.running) == 0:
		return 0
	}
	for i := 0; i < len(r.tasks) && r.tasks[i].lane != allLanes; i++ {
		if !slices.Contains(r.running, r.tasks[i].lane) {
			return i
		}
	}
	return -1
}

// Run runs the queued tasks that do not have to wait for another goroutine. The caller holds a slot.
func (r *Relay) Run() {
	r.mu.Lock()
	for range len(r.tasks) { // later tasks must not keep the caller here
		i := r.next()
		if i < 0 {
			break
		}
		r.runTask(i)
	}
	r.mu.Unlock()
	r.Start()
}

// runTask releases the lock while the task runs.
func (r *Relay) runTask(i int) {
	task, makesRoom := r.tasks[i], len(r.tasks) == relayTasks
	copy(r.tasks[1:], r.tasks[:i])
	r.tasks[0] = relayTask{}
	r.tasks, r.running = r.tasks[1:], append(r.running, task.lane)
	r.mu.Unlock()
	if makesRoom {
		r.p.wakeRelay()
	}
	if !r.p.moved.Load() {
		task.run()
	}
	r.p.posting.Add(-1)
	r.mu.Lock()
	r.running = slices.DeleteFunc(r.running, func(lane int) bool { return lane == task.lane })
	r.idle.Broadcast()
}

// Start is Run for a caller without a slot. It does not wait.
func (r *Relay) Start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.started || r.next() < 0 {
		return
	}
	r.started = true
	go func() { // ends with the tasks
		r.p.slots <- struct{}{} // not acquire: a Hold waits for these tasks
		defer r.p.release()
		r.mu.Lock()
		r.started = false
		r.mu.Unlock()
		r.Run()
	}()
}

// Close drops the queued tasks, and returns when none is running.
func (r *Relay) Close() {
	defer r.p.wakeRelay()
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.closed = true; len(r.running) > 0; {
		r.idle.Wait()
	}
}
