package session

import (
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

const SkimEvery = skimEvery

func (t *Table) TakeOverLoop(record []byte) error { return t.takeOverLoop(&Inherited{}, record) }

func (t *Table) DrainStepping() bool { return t.drain.stepping() }

func (t *Table) PrecopyHalted() bool { return t.precopy.cursor == 0 }

func (t *Table) HaltPrecopy() { t.precopy.cursor = 0 }

// StallPrecopy fills the link, and pretends that the successor has read nothing for too long.
func (t *Table) StallPrecopy() {
	t.precopy.marked = false
	t.precopy.link.Add(handover.KindConn, make([]byte, 16<<20))
	t.precopy.moved -= int64(precopyStall)
}

// StepNewRound returns the number of slots in the first slice of a round, and the pause after it in ns.
func (t *Table) StepNewRound() (slots int, pause int64) {
	t.precopy.round(t)
	t.precopy.next = t.loop.Now()
	t.stepPrecopy()
	return int(t.precopy.cursor) - 1, t.precopy.next - t.loop.Now()
}
