package admission

import "time"

const (
	// sliceMax is how long the logins of one loop iteration may delay messages and heartbeats.
	sliceMax = time.Millisecond
	// assuredShare is the part of a loop's CPU time that logins get whatever else the node has to do.
	assuredShare = 0.1
	// creditPeriod is the time for which a loop may save its assured share, or be in debt.
	creditPeriod = 100 * time.Millisecond
	// pendingMax limits the logins of a loop that wait for other nodes or the store, beyond the assured share. Their
	// requests share queues with the messages, so more of them would delay the messages and finish no earlier.
	pendingMax = 64
	// acceptCost is about the CPU time of accepting a connection and refusing its request.
	acceptCost = 100 * time.Microsecond
	// acceptShareMin lets a loop answer 50 new connections a second under any quota.
	acceptShareMin = 0.005
	// pauseMin keeps a loop from waking too often.
	pauseMin = 2 * time.Millisecond
)

// Pacer decides when a loop has time for a login. Logins get their assured share of the loop. They get more only while
// few of them wait for other nodes, and the process stays within its CPU quota.
type Pacer struct {
	Loops   int        // of the node
	Quota   *Quota     // nil: the process has none
	Pending func() int // returns the number of logins that have had their turn, and wait for a response

	logins, accepts budget        // the assured share of each
	spent           time.Duration // in this iteration
}

// EndTurn begins the next loop iteration.
func (p *Pacer) EndTurn() { p.spent = 0 }

// assured adds the assured share to a budget, and returns how long the budget stays empty.
func (p *Pacer) assured(b *budget, shareMin float64, now int64) time.Duration {
	share := max(shareMin, assuredShare*min(1, p.Quota.cores(p.Loops)/float64(p.Loops)))
	most := time.Duration(share * float64(creditPeriod))
	return b.refill(now, share, -max(most, sliceMax), most)
}

// Ready reports whether a login may begin. If not, pause is the time after which to ask again; 0 stands for the next
// loop iteration. The end of a pending login is a reason to ask earlier.
func (p *Pacer) Ready(now int64) (ready bool, pause time.Duration) {
	if p.spent >= sliceMax {
		return false, 0
	}
	pause = p.assured(&p.logins, 0, now)
	if pause > 0 && p.Pending() < pendingMax {
		pause = min(pause, p.Quota.overdrawn(now))
	}
	if pause == 0 {
		return true, 0
	}
	return false, max(pause, pauseMin)
}

// Spend charges the time that a login has taken.
func (p *Pacer) Spend(d time.Duration) {
	p.spent += d
	p.logins.balance -= d
}

// AcceptPause returns how long new connections should stay in the kernel's queue, because even reading and refusing
// their requests would exhaust the CPU quota. Call Accepted for each that the loop takes.
func (p *Pacer) AcceptPause(now int64) time.Duration {
	pause := p.assured(&p.accepts, acceptShareMin, now)
	if pause > 0 {
		pause = min(pause, p.Quota.overdrawn(now))
	}
	return pause
}

// Accepted charges a new connection.
func (p *Pacer) Accepted() { p.accepts.balance -= acceptCost }
