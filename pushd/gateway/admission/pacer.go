package admission

import (
	"cmp"
	"time"
)

const (
	// sliceMax is how long the logins of one loop iteration may delay messages and heartbeats.
	sliceMax = time.Millisecond
	// assuredShare is the part of the node's CPU time that logins get whatever else it has to do.
	assuredShare = 0.1
	// pendingMax limits the logins per core that wait for other nodes or the store, beyond the assured share. Their
	// requests share queues with the messages, so more of them would delay the messages and finish no earlier.
	pendingMax = 256
)

// Pacer decides when a loop has time for a login. Logins get their assured share of the loop. They get more only while
// few of them wait for other nodes, and the process stays within its CPU quota.
type Pacer struct {
	Loops   int        // of the node
	Cores   int        // that the loops share; 0 for one each
	Quota   *Quota     // nil: the process has none
	Pending func() int // returns the number of logins that have had their turn, and wait for a response

	credit budget        // of the assured share
	spent  time.Duration // in this iteration
}

func (p *Pacer) endTurn() { p.spent = 0 }

func (p *Pacer) coresPerLoop() float64 {
	return min(1, float64(cmp.Or(p.Cores, p.Loops))/float64(p.Loops))
}

// assured returns how long the assured share stays used up.
func (p *Pacer) assured(now int64) time.Duration {
	share := assuredShare * min(p.coresPerLoop(), p.Quota.cores(p.Loops)/float64(p.Loops))
	most := time.Duration(share * float64(period))
	return p.credit.refill(now, share, -max(most, sliceMax), most)
}

// Ready reports whether a login may begin. If not, pause is the time after which to ask again; 0 stands for the next
// loop iteration. The end of a pending login is a reason to ask earlier.
func (p *Pacer) Ready(now int64) (ready bool, pause time.Duration) {
	if p.spent >= sliceMax {
		return false, 0
	}
	pause = p.assured(now)
	if pause > 0 && float64(p.Pending()) < pendingMax*p.coresPerLoop() {
		pause = min(pause, p.Quota.overdrawn(now))
	}
	if pause == 0 {
		return true, 0
	}
	return false, max(pause, sliceMax)
}

// Spend charges the time that a login has taken on the loop. The requests of connected clients, such as their polls,
// must not be charged, or they would use up the assured share.
func (p *Pacer) Spend(d time.Duration) {
	p.spent += d
	p.charge(d)
}

func (p *Pacer) charge(d time.Duration) { p.credit.balance -= d }
