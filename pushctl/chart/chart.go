// Package chart draws figures over time, as a picture and for pages: those of a
// bench, of recordings and of experiments.
package chart

import (
	"image/color"
	"math"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Sheet is a set of charts over one span of time. All times are in seconds since
// its begin.
type Sheet struct {
	Title   string
	Texts   []Text // a picture has room for one: the first that is bad, or else the first
	Seconds float64
	// XUnit is set if the horizontal axis is not time. Seconds and all positions are then in this unit.
	XUnit  string
	Marks  []Mark // moments with names
	Areas  []Area // behind the lines
	Charts []Chart
	Facts  []Fact // below the charts of a page
	// Results stand above the charts of a page, and Details at its end. Tables without rows are left out.
	Results, Details []Table
}

// Table is a section of a page. Without Head, it is a list of names and texts.
type Table struct {
	Title string
	Head  []string
	Rows  [][]string
	Notes []string
}

// Text is a sentence about the sheet.
type Text struct {
	S   string
	Bad bool
}

// Fact is a name with what there is to say.
type Fact struct{ Name, Text string }

// Mark is a moment.
type Mark struct {
	At   float64
	Name string
}

// Area is a time that differs from the others.
type Area struct {
	From, To float64
	Colour   color.Color
}

// Chart is one set of axes.
type Chart struct {
	Title string
	Log   bool                 // logarithmic: all values are above 0
	Value func(float64) string // writes those at the axis; nil for plain numbers
	Lines []Line
}

// Line is one line of a chart; a Y of NaN breaks it.
type Line struct {
	Name   string // "" for a line that needs none
	X, Y   []float64
	Colour color.Color // nil: one by its place
	Width  float64     // points; 0 is 1.2
	Dots   bool        // mark each point
}

// ticksMax bounds the numbers at an axis, whatever the figures of a file are.
const ticksMax = 16

// axis is what range to draw and where its numbers are: powers of ten if
// logarithmic, else about four round steps that include zero.
func (c *Chart) axis() (low, high float64, ticks []float64) {
	low, high = math.Inf(1), math.Inf(-1)
	for _, l := range c.Lines {
		for _, v := range l.Y {
			if !math.IsNaN(v) {
				low, high = min(low, v), max(high, v)
			}
		}
	}
	if c.Log {
		low = math.Pow(10, math.Floor(math.Log10(max(low, 1e-9))))
		high = max(math.Pow(10, math.Ceil(math.Log10(max(high, low*1.01)))), 10*low)
		for v := low; v <= high*1.001 && len(ticks) < ticksMax; v *= 10 {
			ticks = append(ticks, v)
		}
		return low, high, ticks
	}
	low, high = min(low, 0), max(high, 0)
	step := round((high - low) / 4)
	low, high = step*math.Floor(low/step), step*max(1, math.Ceil(high*1.02/step))
	for i := range ticksMax {
		if v := low + float64(i)*step; v <= high*1.001 {
			ticks = append(ticks, v)
		}
	}
	return low, high, ticks
}

// round rounds up to 1, 2 or 5 times a power of ten.
func round(v float64) float64 {
	if !(v > 0) {
		return 1
	}
	p := math.Pow(10, math.Floor(math.Log10(v)))
	for _, m := range []float64{1, 2, 5} {
		if v <= m*p*1.0001 {
			return m * p
		}
	}
	return 10 * p
}

// seconds are where the axis of time has numbers: steps that people count in.
func (s *Sheet) seconds() (ticks []float64) {
	step := 3600 * math.Ceil(s.Seconds/8/3600)
	for _, nice := range []float64{1800, 1200, 600, 300, 120, 60, 30, 20, 10, 5, 2, 1} {
		if nice >= s.Seconds/8 {
			step = nice
		}
	}
	if s.XUnit != "" {
		step = round(s.Seconds / 8)
	}
	for i := range ticksMax {
		if v := float64(i) * step; v <= s.Seconds {
			ticks = append(ticks, v)
		}
	}
	return ticks
}

// number writes a value without its unit.
func number(v float64) string {
	if v == math.Trunc(v) {
		return units.Large(v)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}
