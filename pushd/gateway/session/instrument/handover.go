package instrument

import (
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// HandOver adds the histograms and rates to the record of a loop.
func (m *Meter) HandOver(loop *handover.Loop) {
	m.countRates()
	loop.Latency = m.latency.Dump()
	loop.Marks = [2][]uint64{m.marks[0].Dump(), m.marks[1].Dump()}
	loop.MarkedAt = m.marked
	loop.Turns = m.turns.Dump()
	for _, r := range m.rates.all() {
		loop.Rates = append(loop.Rates, handover.Rate{Over1: r.S[0], Over10: r.S[1], Over100: r.S[2], At: r.At})
	}
}

// all are the rates in the order in which they are handed over; new ones come last.
func (r *Rates) all() []*decay.Rate {
	return []*decay.Rate{&r.Accepted, &r.Offered, &r.Delivered, &r.Bytes, &r.Received, &r.Dropped, &r.Closed}
}

// TakeOver restores what HandOver has added to the record of a loop.
func (m *Meter) TakeOver(loop *handover.Loop) {
	m.latency.Load(loop.Latency)
	m.marks[0].Load(loop.Marks[0])
	m.marks[1].Load(loop.Marks[1])
	m.marked = loop.MarkedAt
	m.turns.Load(loop.Turns)
	rates := m.rates.all()
	for i, r := range loop.Rates[:min(len(loop.Rates), len(rates))] {
		*rates[i] = decay.Rate{S: [3]float64{r.Over1, r.Over10, r.Over100}, At: r.At}
	}
}
