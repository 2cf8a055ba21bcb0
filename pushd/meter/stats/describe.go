package stats

import (
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

// Estimate puts an estimate in the form of the API.
func Estimate(e decay.Estimate) pushdapi.Estimate {
	return pushdapi.Estimate{State: e.State.String(), Seconds: e.Seconds, Low: e.Low, High: e.High,
		Growth: e.Growth, CapSeconds: e.CapSeconds}
}

// Windows puts three numbers in the form of the API.
func Windows(v [3]float64) pushdapi.Windows {
	return pushdapi.Windows{S1: v[0], S10: v[1], S100: v[2]}
}

// Rates puts a snapshot in the form of the API.
func Rates(s *decay.Snapshot) pushdapi.ConnRate {
	return pushdapi.ConnRate{In: Windows(s.In), Out: Windows(s.Out), Bytes: Windows(s.Bytes),
		Level: Windows(s.Level), Peak: Windows(s.Peak)}
}

// windowNames are the keys of WaitBy and DrainBy.
var windowNames = [3]string{"1s", "10s", "100s"}

// Describe fills in the rates, the wait and the measure of service of a connection. now is the ms clock.
func (src *Source) Describe(slot, now uint32, d *pushdapi.Conn) {
	w := decay.Windows{At: now}
	if win := src.Cols.window(slot); win != 0 {
		w = src.Cols.Win[win-1].Load()
	}
	age := src.age(slot)
	s := w.Snapshot(now, age, uint32(d.Queued))
	d.Rates, d.Service = Rates(&s), src.Service(slot, &s, now, age)
	d.WaitBy, d.DrainBy = map[string]pushdapi.Estimate{}, map[string]pushdapi.Estimate{}
	for i, name := range windowNames {
		d.WaitBy[name] = Measured(src.Wait(slot, i, now))
		d.DrainBy[name] = Estimate(s.Drain(i, float64(d.Queued), src.limit(uint32(d.Queued), uint32(d.Bytes))))
	}
	d.In, d.Out, d.BytesOut, d.Peak, d.Lost = s.In[1], s.Out[1], s.Bytes[1], s.Peak[1], d.Service.Lost.S10
	d.HandledSeconds = d.Service.Handled.S10
	d.SilentSeconds = src.Cols.SilentSeconds(slot, now)
	d.Wait, d.Drain = d.WaitBy["10s"], d.DrainBy["10s"]
}
