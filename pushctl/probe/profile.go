package probe

import (
	"bufio"
	"fmt"
	"hash/fnv"
	"html"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/google/pprof/profile"
	"github.com/pushfleet/pushfleet/pushctl/probe/gobin"
)

// Weighted is a stack with what was spent there.
type Weighted struct {
	Stack Stack  `json:"stack"` // innermost first, the kernel's frames before the program's
	Kind  string `json:"kind"`
	Count uint64 `json:"count"`
	Total uint64 `json:"total_ns"`
}

// WriteProfile writes stacks as go tool pprof reads them: the number as unit
// (such as contentions/count) and the time as delay/nanoseconds. A stack that
// was lost is left out: the report counts those.
func WriteProfile(w io.Writer, ws []Weighted, number string, began time.Time, d time.Duration) error {
	p := &profile.Profile{
		SampleType:        []*profile.ValueType{{Type: number, Unit: "count"}, {Type: "delay", Unit: "nanoseconds"}},
		DefaultSampleType: "delay",
		TimeNanos:         began.UnixNano(), DurationNanos: int64(d),
	}
	b := &profileBuilder{p: p, funcs: map[string]*profile.Function{}, locs: map[gobin.Frame]*profile.Location{}}
	for _, s := range ws {
		if len(s.Stack) == 0 {
			continue
		}
		sample := &profile.Sample{Value: []int64{int64(s.Count), int64(s.Total)}, Label: map[string][]string{"kind": {s.Kind}}}
		for _, f := range s.Stack {
			sample.Location = append(sample.Location, b.location(f))
		}
		p.Sample = append(p.Sample, sample)
	}
	if err := p.Write(w); err != nil {
		return fmt.Errorf("write profile: %w", err)
	}
	return nil
}

type profileBuilder struct {
	p     *profile.Profile
	funcs map[string]*profile.Function
	locs  map[gobin.Frame]*profile.Location
}

func (b *profileBuilder) location(f gobin.Frame) *profile.Location {
	l := b.locs[f]
	if l == nil {
		l = &profile.Location{ID: uint64(len(b.p.Location) + 1), Line: []profile.Line{{Function: b.function(f), Line: int64(f.Line)}}}
		b.locs[f], b.p.Location = l, append(b.p.Location, l)
	}
	return l
}

func (b *profileBuilder) function(f gobin.Frame) *profile.Function {
	fn := b.funcs[f.Func]
	if fn == nil {
		fn = &profile.Function{ID: uint64(len(b.p.Function) + 1), Name: f.Func, SystemName: f.Func, Filename: f.File}
		b.funcs[f.Func], b.p.Function = fn, append(b.p.Function, fn)
	}
	return fn
}

// flameNode is a function under its callers.
type flameNode struct {
	name     string
	total    uint64 // ns
	children map[string]*flameNode
}

// flameTree joins stacks from the outermost frame on.
func flameTree(ws []Weighted) *flameNode {
	root := &flameNode{name: "all"}
	for _, w := range ws {
		n := root
		n.total += w.Total
		for _, f := range slices.Backward(w.Stack) {
			n = n.child(f.Func)
			n.total += w.Total
		}
	}
	return root
}

func (n *flameNode) child(name string) *flameNode {
	if n.children == nil {
		n.children = map[string]*flameNode{}
	}
	c := n.children[name]
	if c == nil {
		c = &flameNode{name: name}
		n.children[name] = c
	}
	return c
}

// sorted are the children by name, so that one report is always one picture.
func (n *flameNode) sorted() []*flameNode {
	var out []*flameNode
	for _, c := range n.children {
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b *flameNode) int { return strings.Compare(a.name, b.name) })
	return out
}

func (n *flameNode) depth() int {
	deepest := 0
	for _, c := range n.children {
		deepest = max(deepest, c.depth())
	}
	return deepest + 1
}

// Sizes of a flame graph in pixels.
const (
	flameWidth  = 1200
	flameRow    = 17
	flameHead   = 44
	flameLetter = 7   // a letter of the font
	flameLeast  = 0.2 // narrower boxes are left out
)

// WriteFlame draws stacks as a flame graph in SVG: a box is as wide as the time
// spent in a function and what it called, callers below. Boxes tell name and
// time when pointed at; it needs no script.
func WriteFlame(w io.Writer, ws []Weighted, title string) error {
	root := flameTree(ws)
	height := flameHead + flameRow*root.depth() + 10
	out := bufio.NewWriter(w)
	fmt.Fprintf(out, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %d %d" font-family="monospace" font-size="12">
<rect width="100%%" height="100%%" fill="#fffdf8"/>
<text x="10" y="24" font-size="15">%s</text>
`, flameWidth, height, flameWidth, height, html.EscapeString(title))
	d := &flameDrawing{w: out, total: float64(root.total), bottom: float64(height - 10 - flameRow)}
	if root.total > 0 {
		d.draw(root, 10, 0)
	}
	fmt.Fprintln(out, "</svg>")
	return out.Flush()
}

type flameDrawing struct {
	w      io.Writer
	total  float64
	bottom float64
}

// draw writes a box and, above it, those it called.
func (d *flameDrawing) draw(n *flameNode, x float64, level int) {
	share := float64(n.total) / d.total
	width := share * (flameWidth - 20)
	if width < flameLeast {
		return
	}
	y := d.bottom - float64(level*flameRow)
	name := html.EscapeString(n.name)
	fmt.Fprintf(d.w, `<g><title>%s: %.3f ms, %.1f %%</title><rect x="%.1f" y="%.0f" width="%.1f" height="%d" fill="%s" stroke="#fffdf8"/>`,
		name, float64(n.total)/1e6, 100*share, x, y, width, flameRow-1, colour(n.name))
	if letters := int(width-4) / flameLetter; letters >= 3 {
		fmt.Fprintf(d.w, `<text x="%.1f" y="%.0f">%s</text>`, x+3, y+12, html.EscapeString(clip(n.name, letters)))
	}
	fmt.Fprintln(d.w, "</g>")
	for _, c := range n.sorted() {
		d.draw(c, x, level+1)
		x += float64(c.total) / d.total * (flameWidth - 20)
	}
}

// clip keeps the end of a name, which says more than its package.
func clip(s string, most int) string {
	if r := []rune(s); len(r) > most {
		return ".." + string(r[len(r)-most+2:])
	}
	return s
}

// colour is warm and always the same for a name.
func colour(name string) string {
	h := fnv.New32a()
	io.WriteString(h, name)
	v := h.Sum32()
	return fmt.Sprintf("#%02x%02x%02x", 225+v%30, 130+(v>>8)%90, 60+(v>>16)%50)
}
