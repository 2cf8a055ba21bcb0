// Package guard reads and judges conditions over a node's own figures, such as
// "drops.10s < 5/s && wait.p99.10s < 2s". A value or a rollout carries one: the
// node that holds the value goes back by itself when it breaks. The package is
// pure; who has the figures passes them in.
package guard

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// Bounds of an expression.
const (
	BytesMax = 1024
	DepthMax = 32 // parentheses and negations within each other
)

// Expr is one parsed expression. It does not change and may be used by many
// goroutines.
type Expr struct {
	text string
	root node
	uses map[string]int // name → column where it stands first
	// comparisons are in the order of the text.
	comparisons []*comparison
}

// Error says what is wrong with an expression and where. Column counts bytes
// from 1.
type Error struct {
	Column  int
	Message string
}

// ErrorPrefix begins the text of an Error. Keepers recognize it in the refusals of nodes.
const ErrorPrefix = "guard, column "

func (e *Error) Error() string { return fmt.Sprintf("%s%d: %s", ErrorPrefix, e.Column, e.Message) }

// Parse reads comparisons NAME OP QUANTITY, joined by &&, ||, ! (or and, or, not)
// and parentheses; && binds closer than ||. A name is dotted: drops.10s. The
// operators are < <= > >= == !=. Times compare in seconds, percentages in
// percentage points, sizes in bytes. Errors are *Error.
func Parse(text string) (*Expr, error) {
	if len(text) > BytesMax {
		return nil, &Error{BytesMax + 1, fmt.Sprintf("is %d bytes long, but the limit is %d: shorten it", len(text), BytesMax)}
	}
	p := &parser{scanner: scanner{text: text}, uses: map[string]int{}}
	p.next()
	root, err := p.expression(0, false)
	if err == nil && p.tok.kind != tokEnd {
		err = p.expected("&&, || or the end of the expression")
	}
	if err != nil {
		return nil, err
	}
	return &Expr{text: text, root: root, uses: p.uses, comparisons: p.comparisons}, nil
}

// String returns the text that was parsed.
func (e *Expr) String() string { return strings.TrimSpace(e.text) }

// Portable returns the text with every limit in a spelling that has only one reading.
func (e *Expr) Portable() string {
	var b strings.Builder
	done := 0
	for _, c := range e.comparisons {
		start := c.written.column - 1
		b.WriteString(e.text[done:start] + c.limit.String())
		done = start + len(c.written.text)
	}
	return strings.TrimSpace(b.String() + e.text[done:])
}

// CheckUnits returns an *Error for the first limit whose unit does not fit the dimension of its metric.
func (e *Expr) CheckUnits(dimensionOf func(name string) quantity.Dimension) error {
	for _, c := range e.comparisons {
		if err := c.limit.Check(dimensionOf(c.name)); err != nil {
			return &Error{c.written.column, fmt.Sprintf("%s: %q %v", c.name, c.written.text, err)}
		}
	}
	return nil
}

// Names returns the figures that are asked for, each once, sorted.
func (e *Expr) Names() []string { return slices.Sorted(maps.Keys(e.uses)) }

// Check returns an *Error for the first name that is not among the known ones,
// with what was probably meant.
func (e *Expr) Check(known []string) error {
	var worst *Error
	for name, column := range e.uses {
		if slices.Contains(known, name) || worst != nil && worst.Column < column {
			continue
		}
		worst = &Error{column, unknownFigure(name, known)}
	}
	if worst == nil {
		return nil
	}
	return worst
}

func unknownFigure(name string, known []string) string {
	said := fmt.Sprintf("unknown metric %q", name)
	if near := knob.Closest(name, known); near != "" {
		return said + "; did you mean " + near + "?"
	}
	if len(known) == 0 {
		return said + ": this node reports no metrics"
	}
	const show = 12
	list := slices.Sorted(slices.Values(known))
	more := ""
	if len(list) > show {
		list, more = list[:show], ", …"
	}
	return said + "; available metrics: " + strings.Join(list, ", ") + more
}
