package stats

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/expr-lang/expr/ast"

	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// operatorsBefore are the words after which a field may stand, not an operator.
var operatorsBefore = map[string]bool{
	"and": true, "or": true, "not": true, "in": true,
	"contains": true, "matches": true, "startsWith": true, "endsWith": true,
}

var (
	// nextWord matches a string, a name or a single character.
	nextWord = regexp.MustCompile("(?s)^(?:`[^`]*`?|\"(?:\\\\.|[^\"\\\\])*\"?|'(?:\\\\.|[^'\\\\])*'?|[\\w\\x{80}-\\x{10FFFF}]+|.)")
	// numberTail matches characters that are attached to a number, and make it invalid.
	numberTail = regexp.MustCompile(`^(?:[\w\x{80}-\x{10FFFF}]|\.\d)*`)
	// numberEnd matches what ends a number although a quantity could contain it: a range or a remainder.
	numberEnd = regexp.MustCompile(`\.\.|%\s*[\d(]`)
)

// writtenNumbers holds the numbers of a filter by their position, in characters, in the rewritten text.
type writtenNumbers map[int]quantity.Quantity

// plainNumbers rewrites numbers with units as seconds and bytes, and the field
// in, where it stands as an operand, as in_rate. Strings stay as they are.
func plainNumbers(text string) (string, writtenNumbers, error) {
	var out strings.Builder
	numbers := writtenNumbers{}
	operand := false // what came last was one, so an operator follows
	negated := false // "not" after an operand: "x not in y"
	lists := 0       // open brackets
	for text != "" {
		w := nextWord.FindString(text)
		if isDigit(w[0]) {
			w = nextNumber(text, lists > 0)
		}
		text = text[len(w):]
		switch c := w[0]; {
		case strings.TrimSpace(w) == "":
		case isDigit(c):
			q, err := quantity.Parse(strings.ReplaceAll(w, "_", ""), quantity.Any)
			if err != nil {
				return "", nil, fmt.Errorf("%q %w", w, err)
			}
			numbers[utf8.RuneCountInString(out.String())] = q
			w, operand = strconv.FormatFloat(q.Float(), 'f', -1, 64), true
		case c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= 0x80:
			isField := w == "in" && !operand && !negated
			negated = w == "not" && operand
			operand = isField || !operatorsBefore[w]
			if isField {
				w = "in_rate"
			}
		case c == '[':
			lists++
			operand = false
		case c == ']':
			lists--
			operand = true
		default:
			operand = len(w) > 1 || c == ')' // a string, or the end of an operand
		}
		out.WriteString(w)
	}
	return out.String(), numbers, nil
}

// nextNumber returns the number at the start of text, with its unit. In a list, a comma separates the items.
func nextNumber(text string, inList bool) string {
	if inList {
		text, _, _ = strings.Cut(text, ",")
	}
	if end := numberEnd.FindStringIndex(text); end != nil {
		text = text[:end[0]]
	}
	n := quantity.Length(text)
	return text[:n+len(numberTail.FindString(text[n:]))]
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// checkUnits refuses an operation that compares or adds a field and a number of another dimension.
func (w writtenNumbers) checkUnits(n *ast.BinaryNode) error {
	switch n.Operator {
	case "<", "<=", ">", ">=", "==", "!=", "in", "+", "-":
		terms := append(termsOf(n.Left), termsOf(n.Right)...)
		var err error
		for _, term := range terms {
			if field, ok := term.(*ast.IdentifierNode); ok {
				err = cmp.Or(err, w.checkAgainst(field.Value, terms))
			}
		}
		return err
	}
	return nil
}

func (w writtenNumbers) checkAgainst(field string, terms []ast.Node) error {
	for _, term := range terms {
		q, isNumber := w[term.Location().From]
		if !isNumber {
			continue
		}
		if err := q.Check(fieldDimension(field)); err != nil {
			return fmt.Errorf("%s: %q %w", strings.TrimSuffix(field, "_rate"), q, err)
		}
	}
	return nil
}

// termsOf returns the fields and numbers that have the dimension of n. The factors of a product do not.
func termsOf(n ast.Node) (terms []ast.Node) {
	switch n := n.(type) {
	case *ast.IdentifierNode, *ast.IntegerNode, *ast.FloatNode:
		return []ast.Node{n}
	case *ast.UnaryNode:
		return termsOf(n.Node)
	case *ast.BinaryNode:
		if n.Operator == "+" || n.Operator == "-" {
			return append(termsOf(n.Left), termsOf(n.Right)...)
		}
	case *ast.ArrayNode:
		for _, item := range n.Nodes {
			terms = append(terms, termsOf(item)...)
		}
	}
	return terms
}

func fieldDimension(field string) quantity.Dimension {
	if c := column.Find(strings.TrimSuffix(field, "_rate")); c != nil && c.Number != nil {
		return c.Dimension
	}
	return quantity.Any // The compiler refuses a number for the other fields.
}
