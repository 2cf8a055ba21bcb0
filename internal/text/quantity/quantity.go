// Package quantity reads the numbers with units that people write in flags, knobs, guards, goals and filters.
// A unit has the same meaning everywhere, and a unit of the wrong dimension is refused. The package reads
// everything that package units prints.
//
// Every error is a predicate that follows the quoted text in a sentence: "5%" is a percentage, not a rate.
package quantity

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strings"
)

// textBytesMax, and the three digits of an exponent, limit the cost of exact arithmetic.
const textBytesMax = 1024

const (
	blanks = `[ \t\x{a0}\x{202f}]*`
	// groupedDigits matches 1,048,576, 1_048_576, 1 048 576 and the Indian 10,48,576.
	groupedDigits = `[1-9]\d{0,2}(?:[,_ \x{a0}\x{202f}]\d{3})+|[1-9]\d?(?:,\d\d)+,\d{3}`
	numberForm    = `(?:(?:` + groupedDigits + `|\d+)(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d{1,3})?`
)

var (
	// termForm matches a number and its unit. A duration may have several terms.
	termForm        = regexp.MustCompile(`^` + blanks + `(` + numberForm + `)` + blanks + `([a-zA-Zµμ×%]*)`)
	perSecondForm   = regexp.MustCompile(`^` + blanks + `/` + blanks + `(?:s|sec|second)\b`)
	signForm        = regexp.MustCompile(`^[-+−]`)
	separator       = regexp.MustCompile(`[,_ \x{a0}\x{202f}]`)
	misplacedComma  = regexp.MustCompile(`\d[,_]+\d`)
	dottedThousands = regexp.MustCompile(`^[1-9]\d{0,2}(?:\.\d{3})+$`)
	dottedMillions  = regexp.MustCompile(`[1-9]\d{0,2}(?:\.\d{3}){2,}`)
)

// Quantity is a number with its unit, as it was written.
type Quantity struct {
	negative  bool
	terms     []term
	perSecond bool
}

type term struct {
	number string // without thousands separators
	// dotted is true for a number such as 1.500, which is one and a half in some countries and 1500 in others.
	dotted bool
	unit   unit
}

// isRound reports whether a dotted number would be whole hundreds, as a person writes them.
func (t term) isRound() bool { return strings.HasSuffix(t.number, "00") }

// Length returns the number of bytes of the quantity at the start of an expression, or 0 if no number is there.
// The quantity includes a word that follows after a blank only if that word is a unit.
func Length(expression string) int {
	_, n := scan(expression)
	return n
}

// scan reads the longest quantity at the start of text.
func scan(text string) (q Quantity, length int) {
	sign := signForm.FindString(text)
	q.negative = sign != "" && sign != "+"
	length = len(sign)
	for {
		m := termForm.FindStringSubmatchIndex(text[length:])
		if m == nil {
			break
		}
		number, word := text[length+m[2]:length+m[3]], text[length+m[4]:length+m[5]]
		u, known := findUnit(word)
		end := m[1]
		if !known || word == "" {
			u, _ = findUnit("")
			end = m[3]
		}
		if len(q.terms) > 0 && u.dimension != Time {
			break
		}
		q.terms = append(q.terms, term{separator.ReplaceAllString(number, ""), dottedThousands.MatchString(number), u})
		length += end
		if u.dimension != Time {
			break
		}
	}
	if len(q.terms) == 0 {
		return Quantity{}, 0
	}
	suffix := perSecondForm.FindString(text[length:])
	if d := q.terms[0].unit.dimension; suffix != "" && (d == Count || d == Size) {
		q.perSecond = true
		length += len(suffix)
	}
	return q, length
}

// Parse reads a quantity of a dimension. It refuses a number such as 1.000 or 2.500, but accepts 16.670, which programs print.
func Parse(text string, want Dimension) (Quantity, error) {
	q, err := read(text, want)
	if err != nil {
		return Quantity{}, err
	}
	return q, q.ambiguity(term.isRound)
}

func read(text string, want Dimension) (Quantity, error) {
	text = strings.TrimSpace(text)
	if len(text) > textBytesMax {
		return Quantity{}, fmt.Errorf("is longer than %d bytes", textBytesMax)
	}
	q, n := scan(text)
	if n == 0 || n < len(text) || math.IsInf(q.Float(), 0) {
		return Quantity{}, syntaxError(text, want)
	}
	return q, q.Check(want)
}

// errSyntax is the cause of an error about a text that has no known mistake.
var errSyntax = errors.New("write it like")

func syntaxError(text string, want Dimension) error {
	if number := dottedMillions.FindString(text); number != "" {
		return errors.New("uses dots as thousands separators: write " + strings.ReplaceAll(number, ".", ""))
	}
	if _, n := scan(text); n > 0 && misplacedComma.MatchString(text[n-1:]) {
		return errors.New("has a misplaced thousands separator: group digits in threes, as in 1,048,576, and write fractions with a dot")
	}
	name, examples := want.describe()
	return fmt.Errorf("is not %s: %w %s", name, errSyntax, examples)
}

// Check returns an error if the unit belongs to another dimension. A plain number fits every dimension, and a rate
// may omit "/s".
func (q Quantity) Check(want Dimension) error {
	u := q.terms[0].unit
	measure := want &^ perSecond
	var fits bool
	switch {
	case want == Any:
		fits = u.dimension != Factor
	case q.perSecond && want&perSecond == 0:
		fits = false
	case u.isMultiplier():
		fits = measure != Time // 5M is not five minutes
	default:
		fits = u.dimension == measure || u.dimension == Count
	}
	if fits {
		return nil
	}
	have := u.dimension
	if q.perSecond {
		have |= perSecond
	}
	name, examples := want.describe()
	return fmt.Errorf("is %s, not %s: write it like %s", have, name, examples)
}

// ambiguity returns an error for the first number with three decimals that refuse selects.
func (q Quantity) ambiguity(refuse func(term) bool) error {
	for _, t := range q.terms {
		if !t.dotted || !refuse(t) {
			continue
		}
		fraction := strings.TrimRight(t.number, "0")
		if fraction == t.number {
			fraction += "0"
		}
		return fmt.Errorf("is ambiguous: write %s or %s", strings.ReplaceAll(t.number, ".", ""), strings.TrimSuffix(fraction, "."))
	}
	return nil
}

func (q Quantity) exact() *big.Rat {
	sum := new(big.Rat)
	for _, t := range q.terms {
		v, _ := new(big.Rat).SetString(t.number) // numberForm matches only valid numbers
		sum.Add(sum, v.Mul(v, big.NewRat(t.unit.times, t.unit.over)))
	}
	if q.negative {
		sum.Neg(sum)
	}
	return sum
}

// Float returns the value in bytes, seconds or percentage points.
func (q Quantity) Float() float64 {
	v, _ := q.exact().Float64()
	if q.negative {
		return math.Copysign(v, -1)
	}
	return v
}

// hasUnit is false for a plain number.
func (q Quantity) hasUnit() bool { return q.terms[0].unit.name != "" }

// String returns the quantity in a spelling that the guards of every release accept: 1000/s, 512MiB, 2h11m.
func (q Quantity) String() string {
	var b strings.Builder
	if q.negative {
		b.WriteByte('-')
	}
	for _, t := range q.terms {
		b.WriteString(t.number + t.unit.name)
	}
	if q.perSecond {
		b.WriteString("/s")
	}
	return b.String()
}
