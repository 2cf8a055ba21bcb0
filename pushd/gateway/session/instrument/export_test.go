package instrument

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
)

const ClearSlice = clearSlice

func (e *Tee) State() tap.State { return e.state }

func (e *Tee) Idle() bool { return e.walk == walkNone }

func (e *Tee) Clearing() bool { return e.walk == walkClear }

func (e *Tee) HasMarks() bool { return e.marks }

// MarkAll marks all slots as an earlier tee would have.
func (e *Tee) MarkAll() {
	for slot := uint32(1); slot < e.conns.High(); slot++ {
		e.setSampled(e.conns.Conn(slot), true)
	}
	e.marks = true
	e.gen = 0
	e.state.Run += 1000
}
