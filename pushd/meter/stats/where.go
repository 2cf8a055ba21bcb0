package stats

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser"
	"github.com/expr-lang/expr/vm"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
)

// WhereLenMax bounds a filter in bytes. What it may do is bounded too: compare,
// calculate and match, no loops, no functions, no ranges.
const WhereLenMax = 512

// Where is a compiled filter. Safe for concurrent use.
type Where struct {
	text    string
	program *vm.Program
	fields  map[string]bool // that it looks at
	columns []column.Column // of those fields
	mu      sync.Mutex
	vm      vm.VM
	env     map[string]any
}

// identifier returns the name of a column in an expression. "in" is an operator of the language, so the rewriting of
// numbers also renames that field.
func identifier(c *column.Column) string {
	if c.Name == "in" {
		return "in_rate"
	}
	return c.Name
}

func valueOf(c *column.Column, row *pushdapi.ConnRow) any {
	if c.Text != nil {
		return c.Text(row)
	}
	return c.Number(row)
}

// ParseWhere compiles a filter such as
//
//	queued > 100 and (wait > 5s or drops > 0) and user startsWith "u-"
//
// The fields are the columns of package column, with times in seconds, sizes in bytes, and rates per second in the
// window of the query. A number may have a unit, which must fit the field that it is compared with.
// An error says what is wrong and which fields there are.
func ParseWhere(text string) (*Where, error) {
	refuse := func(err error) (*Where, error) {
		return nil, fmt.Errorf("where %q: %w; fields are %s, for example: queued > 100 and wait > 5s", shorten(text), err, strings.Join(column.Fields(), ", "))
	}
	if len(text) > WhereLenMax {
		return refuse(fmt.Errorf("longer than %d bytes", WhereLenMax))
	}
	plain, numbers, err := plainNumbers(text)
	if err != nil {
		return refuse(err)
	}
	tree, err := parser.Parse(plain)
	if err != nil {
		return refuse(firstLine(err))
	}
	check := checker{fields: map[string]bool{}, numbers: numbers}
	ast.Walk(&tree.Node, &check)
	if check.err != nil {
		return refuse(check.err)
	}
	w := &Where{text: text, fields: check.fields, env: map[string]any{}}
	for _, name := range column.Fields() {
		c := column.Find(name)
		w.env[identifier(c)] = valueOf(c, &pushdapi.ConnRow{})
		if check.fields[identifier(c)] {
			w.columns = append(w.columns, *c)
		}
	}
	w.program, err = expr.Compile(plain, expr.Env(w.env), expr.AsBool(), expr.DisableAllBuiltins())
	if err != nil {
		return refuse(firstLine(err))
	}
	return w, nil
}

// String returns the filter as it was written.
func (w *Where) String() string { return w.text }

// uses tells whether the filter looks at a field; no filter looks at all.
func (w *Where) uses(field string) bool { return w == nil || w.fields[field] }

// Match tells whether a row passes. A filter that cannot be computed for a row,
// for example for a remainder by zero, does not pass it.
func (w *Where) Match(row *pushdapi.ConnRow) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.columns {
		w.env[identifier(&w.columns[i])] = valueOf(&w.columns[i], row)
	}
	got, err := w.vm.Run(w.program, w.env)
	pass, ok := got.(bool)
	return err == nil && ok && pass
}

// checker walks an expression, refuses what could take long or much memory, and
// notes the fields.
type checker struct {
	err     error
	fields  map[string]bool
	numbers writtenNumbers
}

// Visit implements ast.Visitor.
func (c *checker) Visit(n *ast.Node) {
	if c.err != nil {
		return
	}
	switch n := (*n).(type) {
	case *ast.IdentifierNode:
		c.fields[n.Value] = true
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.StringNode,
		*ast.UnaryNode, *ast.ConditionalNode, *ast.ArrayNode, *ast.ConstantNode:
	case *ast.BinaryNode:
		c.err = cmp.Or(c.numbers.checkUnits(n), checkProto(n.Operator, n.Left, n.Right), checkProto(n.Operator, n.Right, n.Left))
		if n.Operator == ".." {
			c.err = errors.New("ranges are not allowed")
		}
	case *ast.CallNode, *ast.BuiltinNode:
		c.err = errors.New("functions are not allowed")
	default:
		c.err = errors.New("the expression may use only comparisons, arithmetic and these operators: and, or, not, in, matches, contains, startsWith, endsWith")
	}
}

// checkProto refuses a comparison of the field proto with a name that no connection has.
func checkProto(operator string, field, value ast.Node) error {
	id, ok := field.(*ast.IdentifierNode)
	if !ok || id.Value != "proto" || operator != "==" && operator != "!=" && operator != "in" {
		return nil
	}
	values := []ast.Node{value}
	if list, ok := value.(*ast.ArrayNode); ok {
		values = list.Nodes
	}
	for _, v := range values {
		name, ok := v.(*ast.StringNode)
		if !ok {
			continue
		}
		_, err := push.ParseProto(name.Value)
		if err != nil {
			return fmt.Errorf("proto is ws, sse, stream or poll, and never %.40q", name.Value)
		}
	}
	return nil
}

// firstLine leaves out the drawing below an error of the language, which shows
// the rewritten text.
func firstLine(err error) error {
	line, _, _ := strings.Cut(err.Error(), "\n")
	line = strings.ReplaceAll(line, "in_rate", "in")
	return errors.New(line)
}

func shorten(s string) string {
	if len(s) > 80 {
		return s[:80] + "…"
	}
	return s
}
