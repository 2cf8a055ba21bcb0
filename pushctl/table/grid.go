// Package table renders what a node says for people: aligned columns within 80
// characters, and one screen per command. It knows the API's types and no
// socket.
package table

import (
	"cmp"
	"slices"
	"strings"
)

// Column is one column of a Grid.
type Column struct {
	Head  string
	Right bool // numbers
	Min   int  // columns kept even when all is shorter, so that a live view is stable
	Flex  bool // may be cut when the line is too long
	Key   bool // identifies its row, and is never cut: a cell that does not fit makes its own line longer
	Wide  bool // only in the wide form
	Spare bool // left out, the last one first, when cutting does not make the line fit
	Mark  Mark // of the heading
}

// Text is one cell.
type Text struct {
	S    string
	Mark Mark
}

// Grid is rows under headings.
type Grid struct {
	Columns []Column
	Rows    [][]Text
}

// flexMin is the least width a column is cut to. It also keeps the width of its heading.
const flexMin = 6

// Lines renders headings and rows. A width of 0 is unbounded and shows every
// column; otherwise wide columns are left out where there is no room for all of
// them, and flexible ones cut.
func (g *Grid) Lines(width int, st Style) []string {
	show := g.shown(width == 0)
	if all := g.shown(true); width > Columns && len(all) > len(show) { // a wide terminal has room for more
		room := width - 2*(len(all)-1)
		for _, w := range g.widths(all) {
			room -= w
		}
		if room >= 0 {
			show = all
		}
	}
	l := g.fit(show, width)
	lines := make([]string, 0, len(g.Rows)+1)
	head := make([]Text, len(g.Columns))
	for i, c := range g.Columns {
		head[i] = Text{c.Head, Faint}
		if c.Mark != Plain {
			head[i].Mark = c.Mark
		}
	}
	lines = append(lines, g.line(head, l, st))
	for _, row := range g.Rows {
		lines = append(lines, g.line(row, l, st))
	}
	return lines
}

func (g *Grid) shown(wide bool) []int {
	var show []int
	for i, c := range g.Columns {
		if !c.Wide || wide {
			show = append(show, i)
		}
	}
	return show
}

func (g *Grid) widths(show []int) []int {
	w := make([]int, len(g.Columns))
	for _, i := range show {
		w[i] = max(g.Columns[i].Min, Width(g.Columns[i].Head))
		for _, row := range g.Rows {
			w[i] = max(w[i], Width(row[i].S))
		}
	}
	return w
}

// layout is the arrangement of a Grid's columns.
type layout struct {
	show   []int // indexes of the columns
	widths []int // by index
	gap    int
}

// excess returns by how much a line is longer than width.
func (l *layout) excess(width int) int {
	total := l.gap * (len(l.show) - 1)
	for _, i := range l.show {
		total += l.widths[i]
	}
	return max(0, total-width)
}

// fit arranges columns within width. As far as needed, it halves the gap, cuts the flexible columns, leaves out spare
// columns, and narrows the keys.
func (g *Grid) fit(show []int, width int) *layout {
	l := &layout{show: show, widths: g.widths(show), gap: 2}
	if width == 0 || l.excess(width) == 0 {
		return l
	}
	l.gap = 1
	g.narrow(l, width, func(c Column) bool { return c.Flex })
	if l.excess(width) == 0 {
		return l
	}
	for n, i := range slices.Backward(show) {
		if g.Columns[i].Spare {
			return g.fit(slices.Delete(show, n, n+1), width)
		}
	}
	g.narrow(l, width, func(c Column) bool { return c.Key })
	return l
}

// narrow takes the excess from the chosen columns, the widest first.
func (g *Grid) narrow(l *layout, width int, chosen func(Column) bool) {
	for range l.excess(width) {
		widest := -1
		for _, i := range l.show {
			if chosen(g.Columns[i]) && l.widths[i] > max(flexMin, Width(g.Columns[i].Head)) && (widest < 0 || l.widths[i] > l.widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			return
		}
		l.widths[widest]--
	}
}

func (g *Grid) line(row []Text, l *layout, st Style) string {
	show, widths, gap := l.show, l.widths, l.gap
	var b strings.Builder
	for n, i := range show {
		c := g.Columns[i]
		cell := row[i].S
		if c.Flex {
			cell = Cut(cell, widths[i])
		}
		last := n == len(show)-1 && !c.Right
		if !last {
			pad := strings.Repeat(" ", max(0, widths[i]-Width(cell)))
			if c.Right {
				b.WriteString(pad)
			}
			b.WriteString(st.Apply(row[i].Mark, cell))
			if !c.Right {
				b.WriteString(pad)
			}
			if n < len(show)-1 {
				b.WriteString(strings.Repeat(" ", gap))
			}
			continue
		}
		b.WriteString(st.Apply(row[i].Mark, cell))
	}
	return strings.TrimRight(b.String(), " ")
}

// Reached returns the width that each column has, for the next Grid's Min:
// columns of a live view grow but do not jump back.
func (g *Grid) Reached() []int {
	all := make([]int, len(g.Columns))
	for i := range all {
		all[i] = i
	}
	return g.widths(all)
}

// Style is how a screen looks. The zero Style is plain and 80 columns wide.
type Style struct {
	Color bool // only adds: every screen reads the same without
	Width int  // columns that a table may take, 0 = Columns
}

// Columns is the width of a table, unbounded in the wide form.
func (st Style) Columns(wide bool) int {
	if wide {
		return 0
	}
	return cmp.Or(st.Width, Columns)
}

// Mark is what a piece of text means.
type Mark uint8

// The marks.
const (
	Plain Mark = iota
	Strong
	Faint
	Good
	Warn
	Bad
	Chosen // the selected line of a live view
)

// Apply wraps s in the codes of its mark. Pad and cut before: the codes take
// no columns but count as characters.
func (st Style) Apply(m Mark, s string) string {
	if !st.Color || m == Plain || s == "" {
		return s
	}
	code := [...]string{Strong: "1", Faint: "2", Good: "32", Warn: "33", Bad: "31", Chosen: "7"}[m]
	return "\x1b[" + code + "m" + s + "\x1b[0m"
}
