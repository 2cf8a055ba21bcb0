package quantity

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"
)

// FormatDuration prints like Duration.String, but without trailing zero units: 1h, not 1h0m0s.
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

// FormatLike prints v in the unit of a limit. It rounds v, but never onto or across the limit.
func FormatLike(limit Quantity, v float64) string {
	if len(limit.terms) > 1 {
		return formatSeconds(v, limit.Float())
	}
	u := limit.terms[0].unit
	times, over := float64(u.times), float64(u.over)
	x := v / times * over
	var number string
	switch {
	case math.Abs(x) >= 100:
		number = strconv.FormatFloat(x, 'f', 0, 64)
	case math.Abs(x) >= 1 || x == 0:
		number = strings.TrimSuffix(strconv.FormatFloat(x, 'f', 1, 64), ".0")
	default:
		number = strconv.FormatFloat(x, 'g', 2, 64)
	}
	for digits := 3; digits <= 17; digits++ { // 17 digits are exact
		if rounded, err := read(number+u.name, Any); err == nil && sameSide(rounded.Float(), v, limit.Float()) {
			break
		}
		number = strconv.FormatFloat(x, 'g', digits, 64)
	}
	if limit.perSecond {
		return number + u.name + "/s"
	}
	return number + u.name
}

func formatSeconds(v, limit float64) string {
	if math.Abs(v) > 1e9 { // near the range of a Duration
		return strconv.FormatFloat(v, 'g', -1, 64) + "s"
	}
	d := time.Duration(v * 1e9)
	precision := time.Millisecond
	if math.Abs(v) >= 60 {
		precision = time.Second
	}
	if rounded := d.Round(precision); sameSide(rounded.Seconds(), v, limit) {
		d = rounded
	}
	return FormatDuration(d)
}

func sameSide(a, b, limit float64) bool { return cmp.Compare(a, limit) == cmp.Compare(b, limit) }
