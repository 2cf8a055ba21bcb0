package handover

import "time"

// Work is the processor time that a step of an upgrade costs both processes, in the unit of WorkLook.
type Work int

// The work of each step.
const (
	WorkLook      Work = 1  // finding that a connection or replay buffer is unchanged
	WorkReference Work = 2  // sending or releasing a reference to a message
	WorkChange    Work = 8  // sending a replay buffer, or a connection without its socket
	WorkMessage   Work = 8  // sending a message
	WorkRelease   Work = 16 // closing the old process's copy of a socket
	WorkConn      Work = 32 // sending a connection with its socket

	// WorkSlice is the work between two pauses.
	WorkSlice = 64 * WorkConn
)

const (
	workPerSecond = 40_000 * WorkConn // of a node whose machine is not busy
	slowestPace   = 8                 // the factor by which pauses grow at most
	recovery      = 8                 // the number of punctual slices that lower this factor by 1
	lateWhenBusy  = time.Millisecond  // a slice that starts later shows that the machine is busy
	extraMax      = (slowestPace - 1) * recovery
	sleepRounding = time.Millisecond // by which the runtime may extend a sleep on an idle machine
)

// ReleaseMax is how long the old process may keep its copies of the clients' sockets after the switch.
const ReleaseMax = 15 * time.Second

// Pace spreads the work of an upgrade over time, because clients need the same processors. Its pauses grow while
// the machine is busy. The zero value is ready for use by one goroutine.
type Pace struct {
	// Workers is the number of goroutines that share the node's rate, each with its own Pace. 0 means 1.
	Workers int

	extra int  // pauses are 1+extra/recovery times as long as the rate requires
	spent Work // since the last sleep
}

// AfterSwitch returns a Pace that starts at its slowest, because the successor first has to deliver the messages
// that waited during the switch.
func AfterSwitch(workers int) Pace { return Pace{Workers: workers, extra: extraMax} }

// Started notes how late a slice has started.
func (p *Pace) Started(late time.Duration) {
	if late > lateWhenBusy {
		p.extra = min(extraMax, 2*p.extra+recovery)
	} else {
		p.extra = max(0, p.extra-1)
	}
}

// Pause returns the time from a slice with that much work to the next slice.
func (p *Pace) Pause(w Work) time.Duration {
	return time.Second * time.Duration(w) / time.Duration(workPerSecond) * time.Duration((recovery+p.extra)*max(1, p.Workers)) / recovery
}

// Spend counts work, and sleeps after each slice.
func (p *Pace) Spend(w Work) {
	if p.spent += w; p.spent < WorkSlice {
		return
	}
	pause, begin := p.Pause(p.spent), time.Now()
	time.Sleep(pause)
	p.spent = 0
	p.Started(time.Since(begin) - pause - sleepRounding)
}

// Unpaced replaces Pace.Spend for work that must not pause.
func Unpaced(Work) {}

// roundsMax limits the rounds of a pre-copy.
const roundsMax = 10

// Rounds decides when a pre-copy has gone over its items often enough. The zero value is ready for use.
type Rounds struct {
	count int
	sent  int // in the previous round
}

// Enough notes a round in which sent of all items were new or changed. It reports whether the switch may begin:
// few items have changed, or they change as fast as they are sent.
func (r *Rounds) Enough(sent, all int) bool {
	stuck := r.count > 0 && sent >= r.sent
	r.count, r.sent = r.count+1, sent
	return sent <= all/100+64 || stuck || r.count >= roundsMax
}
