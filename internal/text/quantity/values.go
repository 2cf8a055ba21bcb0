package quantity

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// Between reads a value from least to most. It accepts a number such as 12.500 if 12500 would be out of range.
func Between(text string, want Dimension, least, most float64) (float64, error) {
	q, err := read(text, want)
	if err != nil {
		return 0, err
	}
	v := q.Float()
	if v < least || v > most {
		return 0, errRange
	}
	return v, q.ambiguity(func(t term) bool { return t.isRound() && v*1000 <= most })
}

var errRange = errors.New("is out of range")

// Share reads a percentage such as 2%, or a fraction such as 0.02, as a value from 0 to 1.
func Share(text string) (float64, error) {
	q, err := read(text, Percent)
	if err != nil {
		return 0, err
	}
	v := q.Float()
	if q.hasUnit() {
		v /= 100
	}
	if v < 0 || v > 1 {
		return 0, errors.New("is not between 0 and 100 %")
	}
	return v, nil
}

// Whole reads an exact integer. It refuses every text with two readings: a number with three decimals, and a size
// such as 64k, which may mean 64,000 or 65,536.
func Whole(text string, want Dimension) (int64, error) {
	q, err := read(text, want)
	if errors.Is(err, errSyntax) && want == Count {
		return 0, errNotWhole
	}
	if err != nil {
		return 0, err
	}
	if err := q.ambiguity(func(term) bool { return true }); err != nil {
		return 0, err
	}
	if t := q.terms[0]; want&^perSecond == Size && t.unit.isMultiplier() {
		return 0, fmt.Errorf("has an ambiguous unit: write %[1]siB (powers of 1024) or %[1]sB (powers of 1000)", t.number+strings.ToUpper(t.unit.name))
	}
	v := q.exact()
	if !v.IsInt() {
		return 0, errNotWhole
	}
	if !v.Num().IsInt64() {
		return 0, errTooLarge
	}
	return v.Num().Int64(), nil
}

var (
	errNotWhole = errors.New("is not a whole number")
	errTooLarge = errors.New("is too large")
)

// Duration reads a duration. Every number but 0 needs a unit, because 5 may mean seconds or milliseconds.
func Duration(text string) (time.Duration, error) {
	q, err := read(text, Time)
	if err != nil {
		return 0, err
	}
	if !q.hasUnit() && q.Float() != 0 {
		return 0, fmt.Errorf("has no unit: write %[1]ss or %[1]sms", q)
	}
	return q.duration()
}

// APIDuration is Duration for the HTTP APIs, where every text that time.ParseDuration accepts, such as 1.000s, keeps
// its value. It does not allocate for such a text.
func APIDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return Duration(text)
	}
	return d, nil
}

// Seconds is like Duration, but reads a plain number as seconds.
func Seconds(text string) (time.Duration, error) {
	q, err := read(text, Time)
	if err != nil {
		return 0, err
	}
	return q.duration()
}

// duration accepts three decimals only where programs print them, as in 1.125s.
func (q Quantity) duration() (time.Duration, error) {
	err := q.ambiguity(func(t term) bool { return t.isRound() || t.unit.times > 1 })
	if err != nil {
		return 0, err
	}
	v := q.exact()
	v.Mul(v, big.NewRat(int64(time.Second), 1))
	nanoseconds := new(big.Int).Quo(v.Num(), v.Denom())
	if !nanoseconds.IsInt64() {
		return 0, errTooLarge
	}
	return time.Duration(nanoseconds.Int64()), nil
}
