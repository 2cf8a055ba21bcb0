package knob

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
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
		return quantity.Whole(s, k.dimension())
	case kindDuration:
		d, err := quantity.Duration(s)
		return int64(d), err
	case kindBool:
		return parseBool(s)
	case kindEnum:
		return parseEnum(s, k.values)
	case kindFloat:
		q, err := quantity.Parse(k.withoutUnit(s), k.dimension())
		if err != nil {
			return 0, err
		}
		return fbits(q.Float()), nil
	}
	s = k.withoutUnit(s)
	if millions, ok := strings.CutSuffix(s, "m"); ok { // Whole numbers have always been read in any case.
		s = millions + "M"
	}
	return quantity.Whole(s, k.dimension())
}

// dimension says which units a number or a size may have.
func (k *declared) dimension() quantity.Dimension {
	switch {
	case k.kind == kindBytes && strings.Contains(k.spec.Name, "_rate"):
		return quantity.ByteRate
	case k.kind == kindBytes:
		return quantity.Size
	case k.spec.Unit == "percent":
		return quantity.Percent
	case strings.HasSuffix(k.spec.Unit, "/s"):
		return quantity.Rate
	}
	return quantity.Count
}

// withoutUnit takes the knob's own unit off the end: "256 messages".
func (k *declared) withoutUnit(s string) string {
	return strings.TrimSpace(strings.TrimSuffix(s, k.spec.Unit))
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
		return quantity.FormatDuration(time.Duration(bits))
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

func formatFloat(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }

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
