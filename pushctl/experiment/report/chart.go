package report

import (
	"image/color"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/pushctl/chart"
)

// The colours of an experiment: of its nodes, of the shadow's windows as it is and
// as it was tried, and of times.
var (
	purple        = color.NRGBA{0xa5, 0x6c, 0xc1, 180}
	grey          = color.NRGBA{0x1b, 0x1f, 0x24, 90}
	blue          = color.NRGBA{0, 0x72, 0xb2, 255}
	orange        = color.NRGBA{0xe0, 0x8a, 0, 255}
	shadeTried    = color.NRGBA{0xe6, 0x9f, 0, 34}
	shadeExcluded = color.NRGBA{0xb3, 0x26, 0x1e, 50}
)

// charts returns a sheet with a chart for each metric that was measured.
func (r *Report) charts() *chart.Sheet {
	s := &chart.Sheet{}
	last := ""
	for _, x := range r.Stretches {
		s.Seconds = max(s.Seconds, x.To)
		if x.Phase == "ab" && x.Arm == "B" && r.Control == nil {
			s.Areas = append(s.Areas, chart.Area{From: x.From, To: x.To, Colour: shadeTried})
		}
		if name := map[string]string{"aa": "A/A", "ab": "A/B"}[x.Phase]; name != "" && x.Phase != last {
			s.Marks = append(s.Marks, chart.Mark{At: x.From, Name: name})
		}
		last = x.Phase
	}
	for _, x := range r.Excluded {
		s.Areas = append(s.Areas, chart.Area{From: x.From, To: x.To, Colour: shadeExcluded})
	}
	for i := range r.Plots {
		p := &r.Plots[i]
		if n := len(p.At); n > 0 {
			s.Seconds = max(s.Seconds, p.At[n-1])
		}
		if top := p.top(); top > 0 {
			s.Charts = append(s.Charts, r.chart(p, top))
		}
	}
	return s
}

// top is what to draw up to, the 99.5th of a hundred: one second may stand far out.
// It is 0 when nothing is known or all is zero.
func (p *Plot) top() float64 {
	all := slices.DeleteFunc(slices.Concat(p.Production, p.Shadow, p.Control), math.IsNaN)
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[min(len(all)-1, len(all)*995/1000)]
}

// chart has the nodes' values, and over those of the shadow the mean of each
// window in the colour of its arm.
func (r *Report) chart(p *Plot, top float64) chart.Chart {
	c := chart.Chart{Title: p.Metric.Title, Value: p.Metric.Value}
	shadow := grey
	if r.Control != nil {
		shadow = orange
	}
	for _, l := range []struct {
		name   string
		colour color.Color
		values Values
	}{{"production", purple, p.Production}, {"shadow", shadow, p.Shadow}, {"control", blue, p.Control}} {
		if len(l.values) > 0 {
			y := slices.Clone(l.values)
			for i := range y {
				y[i] = min(y[i], top)
			}
			c.Lines = append(c.Lines, chart.Line{Name: l.name, X: p.At, Y: y, Colour: l.colour, Width: 0.8})
		}
	}
	for _, s := range r.Stretches {
		if r.Control != nil || s.Phase != "aa" && s.Phase != "ab" {
			continue
		}
		sum, n := 0.0, 0
		for i, at := range p.At[:min(len(p.At), len(p.Shadow))] {
			if v := p.Shadow[i]; at >= s.From+r.Settings.Settle && at < s.To && !math.IsNaN(v) {
				sum, n = sum+v, n+1
			}
		}
		if n == 0 {
			continue
		}
		l := chart.Line{X: []float64{s.From, s.To}, Y: []float64{sum / float64(n), sum / float64(n)}, Colour: blue, Width: 2}
		if s.Phase == "ab" && s.Arm == "B" {
			l.Colour = orange
		}
		c.Lines = append(c.Lines, l)
	}
	return c
}
