// Package figures is what a node tells of itself and its machine. Each figure is
// declared once, in the catalogue, with all its names; a Sample is all of them
// at one moment. /metrics, the recorder, guards and /v1/stats read samples, and
// the loops are asked once a second for all of them.
package figures

import (
	"math"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/metrics/counter"
)

// Figure is one number under all its names.
type Figure struct {
	// Field has the name in records, by which guards ask for it too if it is no
	// counter; further names for guards stand behind it. "" is a figure of
	// /metrics only.
	record.Field
	// Metric are its series in /metrics, in a row; "" for none.
	Metric string
	// Get returns it, a share of time ("%") as a part of 1 or, of a counter, in
	// seconds; NaN for what cannot be had.
	Get func(*Sample) float64
	// Span returns, in place of Get, what is about the time since the record
	// before, for records only.
	Span func(now, before *Sample) float64
	// Live figures are not recorded.
	Live bool
	// ofLoops have no right number while a loop is silent: a counter that goes
	// back and forth would show as traffic that never was.
	ofLoops bool
}

// stored is v as records hold it.
func (f *Figure) stored(v float64) int64 {
	if math.IsNaN(v) {
		return record.Missing
	}
	if f.Unit == "%" {
		v *= 100
	}
	if f.Scale != 0 {
		v /= f.Scale
	}
	return int64(math.Round(v))
}

// loaded is the reverse of stored.
func (f *Figure) loaded(v int64) float64 {
	if v == record.Missing {
		return math.NaN()
	}
	shown := f.Shown(float64(v))
	if f.Unit == "%" {
		shown /= 100
	}
	return shown
}

type value interface {
	~int | ~int64 | ~uint64 | ~float64
}

// level is a figure that goes up and down, total one that only grows. Both are
// recorded; live ones are not.
func level[T value](name, metric, unit, help string, get func(*Sample) T) Figure {
	return Figure{Field: record.Field{Name: name, Unit: unit, Kind: record.Gauge, Help: help}, Metric: metric,
		Get: func(s *Sample) float64 { return float64(get(s)) }}
}

func total[T value](name, metric, unit, help string, get func(*Sample) T) Figure {
	f := level(name, metric, unit, help, get)
	f.Kind = record.Counter
	return f
}

// counters returns a figure for each declared counter that has a metric or is recorded.
func counters[T any](declared counter.Set[T], of func(*Sample) *T) (all []Figure) {
	for _, c := range declared {
		if c.Record != "" || c.Metric != "" {
			all = append(all, total(c.Record, c.Metric, c.Unit, c.Help, func(s *Sample) uint64 { return *c.In(of(s)) }))
		}
	}
	return all
}

func live(figures ...Figure) []Figure {
	for i := range figures {
		figures[i].Live = true
	}
	return figures
}

// stored gives a figure another worth of the stored whole numbers, and peak a
// greatest value in place of a mean for an interval.
func scaled(scale float64, f Figure) Figure {
	f.Scale = scale
	return f
}

func peak(f Figure) Figure {
	f.Kind = record.Peak
	return f
}

// rates are the windows of a rate, for guards and /metrics: records hold the
// counter.
func rates(name, metric, help string, get func(*Sample) pushdapi.Windows) []Figure {
	return live(windows(name, metric, help, get)...)
}

func windows(name, metric, help string, get func(*Sample) pushdapi.Windows) (all []Figure) {
	for seconds, word := range map[int]string{1: "1s", 10: "10s", 100: "100s"} {
		all = append(all, level(name+"."+word, metric+`{window="`+word+`"}`, "", help, func(s *Sample) float64 { return get(s).Of(seconds) }))
	}
	slices.SortFunc(all, func(a, b Figure) int { return len(a.Name) - len(b.Name) })
	return all
}

// each is a figure for each word of a few.
func each[T value](name, metric, label, help string, words []string, get func(*Sample) map[string]T) (all []Figure) {
	for _, word := range words {
		f := total(name, metric+"{"+label+`="`+word+`"}`, "", help, func(s *Sample) T { return get(s)[word] })
		if name != "" {
			f.Name += "." + word
		}
		all = append(all, f)
	}
	return all
}

// guarded are the figures that guards may ask for, by all their names.
func guarded(catalogue []Figure, s *Sample) map[string]float64 {
	m := map[string]float64{}
	for i := range catalogue {
		f := &catalogue[i]
		if f.Kind == record.Counter || f.Get == nil {
			continue
		}
		v := f.Get(s)
		if f.Unit == "%" {
			v *= 100
		}
		for name := range strings.FieldsSeq(f.Name) {
			if !math.IsNaN(v) {
				m[name] = v
			}
		}
	}
	return m
}

// LastStats returns the stats of Last, or nil.
func (t *Taker) LastStats() *pushdapi.Stats {
	s := t.Last()
	if s == nil {
		return nil
	}
	return &s.Stats
}
