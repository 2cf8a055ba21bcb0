package knob

import (
	"errors"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// boolWords are the words that a switch is printed with, by value.
var boolWords = []string{"off", "on"}

// parse reads a text into bits and holds it against the declared range.
func (k *declared) parse(text string) (int64, error) {
	bits, err := k.parseBits(strings.TrimSpace(text))
	if err != nil {
		return 0, k.refuse(CodeSyntax, text, err.Error())
	}
	if !k.holds(bits) {
		return 0, k.refuse(CodeRange, text, "is out of range")
	}
	return bits, nil
}

func (k *declared) parseBits(s string) (int64, error) {
	if s == "" {
		return 0, errors.New("is empty")
	}
	switch k.kind {
	case kindBytes:
		return parseBytes(s)
	case kindDuration:
		d, err := ParseDuration(s)
		return int64(d), err
	case kindBool:
		return parseBool(s)
	case kindEnum:
		return parseEnum(s, k.values)
	case kindFloat:
		return parseFloat(k.withoutUnit(s))
	}
	return parseInt(k.withoutUnit(s))
}

// withoutUnit takes the knob's own unit off the end: "256 messages", "5%".
func (k *declared) withoutUnit(s string) string {
	if k.spec.Unit == "percent" {
		s = strings.TrimSpace(strings.TrimSuffix(s, "%"))
	}
	if k.spec.Unit != "" {
		s = strings.TrimSpace(strings.TrimSuffix(s, k.spec.Unit))
	}
	return s
}

// carriesUnit tells whether format writes the unit.
func (k *declared) carriesUnit() bool {
	switch k.kind {
	case kindBytes, kindDuration:
		return true
	case kindInt, kindFloat:
		return k.spec.Unit == "percent"
	}
	return false
}

// format prints bits in a form that parse reads back to the same bits.
func (k *declared) format(bits int64) string {
	switch k.kind {
	case kindBytes:
		return formatBytes(bits)
	case kindDuration:
		return FormatDuration(time.Duration(bits))
	case kindBool, kindEnum:
		if bits < 0 || bits >= int64(len(k.values)) {
			return "#" + strconv.FormatInt(bits, 10)
		}
		return k.values[bits]
	}
	s := strconv.FormatInt(bits, 10)
	if k.kind == kindFloat {
		s = formatFloat(ffrom(bits))
	}
	if k.carriesUnit() {
		s += "%"
	}
	return s
}

func parseBool(s string) (int64, error) {
	switch strings.ToLower(s) {
	case "on", "true", "yes", "1":
		return 1, nil
	case "off", "false", "no", "0":
		return 0, nil
	}
	return 0, errors.New("is neither on nor off")
}

func parseEnum(s string, values []string) (int64, error) {
	for i, v := range values {
		if strings.EqualFold(v, s) {
			return int64(i), nil
		}
	}
	if near := Closest(s, values); near != "" {
		return 0, errors.New("is not a valid choice, did you mean " + near + "?")
	}
	return 0, errors.New("is not a valid choice")
}

func parseFloat(text string) (int64, error) {
	s, err := ungroup(text)
	if err != nil {
		return 0, err
	}
	v, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) || strings.ContainsAny(s, "xXpP") {
		return 0, errors.New("is not a number")
	}
	return fbits(v), OneMeaning(text, formatFloat(v))
}

func formatFloat(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }

// scale is a suffix and what it multiplies by.
type scale struct {
	suffix string // lower case
	times  int64
}

// countScales are of plain numbers: 10k is 10,000 and 1.5M is 1,500,000.
var countScales = []scale{{"k", 1e3}, {"m", 1e6}, {"g", 1e9}}

// byteScales are of sizes. The first that fits is taken, so longer ones come
// first. A bare k or M is refused, because half of us mean 1,024 by it.
var byteScales = []scale{
	{"kib", 1 << 10}, {"mib", 1 << 20}, {"gib", 1 << 30}, {"tib", 1 << 40},
	{"kb", 1e3}, {"mb", 1e6}, {"gb", 1e9}, {"tb", 1e12}, {"b", 1},
}

// parseInt reads 1024, 1,024, 1_024, 10k, 1.5M and -3.
func parseInt(s string) (int64, error) {
	number, times := cutScale(s, countScales)
	return scaled(number, times)
}

// parseBytes reads 65536, 64KiB, 64KB, 1.5MiB and 100 B, in any case.
func parseBytes(s string) (int64, error) {
	number, times := cutScale(s, byteScales)
	if times == 1 && number != "" {
		switch last := number[len(number)-1]; last {
		case 'k', 'K', 'm', 'M', 'g', 'G', 't', 'T':
			n, unit := strings.TrimSpace(number[:len(number)-1]), strings.ToUpper(string(last))
			return 0, errors.New("has an ambiguous unit: write " + n + unit + "iB (powers of 1024) or " + n + unit + "B (powers of 1000)")
		}
	}
	return scaled(number, times)
}

// formatBytes prints the largest unit that divides n, binary ones first, so
// that nothing is rounded: 64KiB, 64KB, 1500B.
func formatBytes(n int64) string {
	best, label := int64(1), "B"
	for _, u := range []struct {
		times int64
		label string
	}{{1e3, "KB"}, {1e6, "MB"}, {1e9, "GB"}, {1e12, "TB"},
		{1 << 10, "KiB"}, {1 << 20, "MiB"}, {1 << 30, "GiB"}, {1 << 40, "TiB"}} {
		if n != 0 && n%u.times == 0 {
			best, label = u.times, u.label
		}
	}
	return strconv.FormatInt(n/best, 10) + label
}

// cutScale splits a known suffix off a number.
func cutScale(s string, scales []scale) (number string, times int64) {
	for _, sc := range scales {
		at := len(s) - len(sc.suffix)
		if at >= 0 && strings.EqualFold(s[at:], sc.suffix) {
			return strings.TrimSpace(s[:at]), sc.times
		}
	}
	return s, 1
}

var errNotWhole = errors.New("is not a whole number")

// scaled multiplies exactly: a fraction must come out whole, an overflow is an
// error and not a wrap.
func scaled(number string, times int64) (int64, error) {
	if err := OneMeaning(number, ""); err != nil {
		return 0, err
	}
	number, err := ungroup(number)
	if err != nil {
		return 0, err
	}
	if n, err := strconv.ParseInt(number, 10, 64); err == nil && times == 1 {
		return n, nil
	}
	digits := strings.TrimPrefix(number, "-")
	if len(digits) == 0 || len(digits) > 40 || strings.Trim(digits, "0123456789.") != "" {
		return 0, errNotWhole
	}
	v, ok := new(big.Rat).SetString(number)
	if !ok {
		return 0, errNotWhole
	}
	v.Mul(v, new(big.Rat).SetInt64(times))
	if !v.IsInt() {
		return 0, errNotWhole
	}
	if !v.Num().IsInt64() {
		return 0, errors.New("is too large")
	}
	return v.Num().Int64(), nil
}

var dottedThousands = regexp.MustCompile(`(?:^|[^0-9.,_])([1-9][0-9]{0,2}(?:\.[0-9]{3})+)(?:$|[^0-9.eE])`)

// OneMeaning refuses 10.000, which is ten in one country and ten thousand in the
// next. printed is how a knob prints the value that the text is taken for: that
// form (1.125s) must be read back.
func OneMeaning(text, printed string) error {
	m := dottedThousands.FindStringSubmatch(text)
	if m == nil || text == printed {
		return nil
	}
	whole := strings.ReplaceAll(m[1], ".", "")
	if strings.Count(m[1], ".") > 1 {
		return errors.New("uses dots as thousands separators: write " + whole)
	}
	fraction := strings.TrimRight(m[1], "0")
	if fraction == m[1] {
		fraction += "0"
	}
	return errors.New("is ambiguous: write " + whole + " or " + strings.TrimSuffix(fraction, "."))
}

// ungroup removes _ and , where they group three digits as in 1,048,576, and
// refuses them elsewhere: 1,5 is not one and a half.
func ungroup(s string) (string, error) {
	if !strings.ContainsAny(s, "_,") {
		return s, nil
	}
	whole, fraction, _ := strings.Cut(s, ".")
	groups := strings.FieldsFunc(strings.TrimPrefix(whole, "-"), func(r rune) bool { return r == ',' || r == '_' })
	separators := strings.Count(whole, ",") + strings.Count(whole, "_")
	good := separators == len(groups)-1 && !strings.ContainsAny(fraction, "_,") && len(groups[0]) <= 3
	for i, g := range groups {
		good = good && (i == 0 || len(g) == 3)
	}
	if !good {
		return "", errors.New("has a misplaced thousands separator: group digits in threes, as in 1,048,576")
	}
	return strings.NewReplacer("_", "", ",", "").Replace(s), nil
}

const day = 24 * time.Hour

// ParseDuration reads a span of time as knobs do: what time.ParseDuration does,
// spaces between the parts (1m 30s) and leading whole days (1d12h). A number
// without unit is refused, except 0: whether 5 means seconds or milliseconds is
// what outages are made of.
func ParseDuration(text string) (time.Duration, error) {
	s := strings.ReplaceAll(text, " ", "")
	if _, err := strconv.ParseFloat(s, 64); err == nil && s != "0" {
		return 0, errors.New("has no unit: write " + s + "s or " + s + "ms")
	}
	var total time.Duration
	if days, rest, found := strings.Cut(s, "d"); found {
		n, err := strconv.ParseUint(days, 10, 32)
		if err != nil || n > uint64(math.MaxInt64/day) {
			return 0, errNotDuration
		}
		if total, s = time.Duration(n)*day, rest; s == "" {
			return total, nil
		}
	}
	d, err := time.ParseDuration(s)
	if err != nil || total > 0 && (d < 0 || d > math.MaxInt64-total) {
		return 0, errNotDuration
	}
	return total + d, OneMeaning(s, FormatDuration(d))
}

var errNotDuration = errors.New("is not a duration such as 250ms, 30s, 1m30s or 2d")

// FormatDuration prints like Duration.String without the zero tail: 1h, not 1h0m0s.
func FormatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = s[:len(s)-2]
	}
	if strings.HasSuffix(s, "h0m") {
		s = s[:len(s)-2]
	}
	return s
}
