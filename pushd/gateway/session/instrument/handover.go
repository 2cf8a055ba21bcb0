package instrument

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Fields of a KindLoop record. Package session has the fields before 5.
const (
	fieldLatency    = 5
	fieldFirstMark  = 6
	fieldSecondMark = 7
	fieldMarkedAt   = 8
	fieldTurns      = 9
	fieldRates      = 10
)

// HandOver appends the histograms and rates to the record of a loop, as fields 5 to 10.
func (m *Meter) HandOver(e *handover.Enc) {
	m.countRates()
	e.List(fieldLatency, m.latency.Dump()...)
	e.List(fieldFirstMark, m.marks[0].Dump()...)
	e.List(fieldSecondMark, m.marks[1].Dump()...)
	e.Uint(fieldMarkedAt, uint64(m.marked))
	e.List(fieldTurns, m.turns.Dump()...)
	for _, r := range m.rates.all() {
		e.List(fieldRates, math.Float64bits(r.S[0]), math.Float64bits(r.S[1]), math.Float64bits(r.S[2]), uint64(r.At))
	}
}

// all are the rates in the order in which they are handed over; new ones come last.
func (r *Rates) all() []*decay.Rate {
	return []*decay.Rate{&r.Accepted, &r.Offered, &r.Delivered, &r.Bytes, &r.Received, &r.Dropped, &r.Closed}
}

// TakeOver reads the fields that HandOver has appended to the record of a loop.
func (m *Meter) TakeOver(record []byte) {
	rates := m.rates.all()
	for f := handover.Read(record); f.Next(); {
		switch f.Num {
		case fieldLatency:
			m.latency.Load(f.List(nil))
		case fieldFirstMark:
			m.marks[0].Load(f.List(nil))
		case fieldSecondMark:
			m.marks[1].Load(f.List(nil))
		case fieldMarkedAt:
			m.marked = uint32(f.Uint)
		case fieldTurns:
			m.turns.Load(f.List(nil))
		case fieldRates:
			if list := f.List(nil); len(list) == 4 && len(rates) > 0 {
				*rates[0] = decay.Rate{S: [3]float64{math.Float64frombits(list[0]), math.Float64frombits(list[1]), math.Float64frombits(list[2])}, At: uint32(list[3])}
				rates = rates[1:]
			}
		}
	}
}
