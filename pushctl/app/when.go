package app

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// WhenForms says how moments are written, for errors and help.
const WhenForms = "14:03:07, -5m, yesterday 14:03, 2026-11-28T14:03 or now"

// ParseWhen reads a moment as people write it. A time of day alone is the last
// one: in the evening 09:00 is of today, in the morning 23:00 of yesterday.
func ParseWhen(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	switch text {
	case "":
		return time.Time{}, badWhen(text)
	case "now":
		return now, nil
	}
	if span, ok := strings.CutPrefix(text, "-"); ok {
		return backBy(span, text, now)
	}
	if span, ok := strings.CutSuffix(text, " ago"); ok {
		return backBy(span, text, now)
	}
	if t, ok := parseEpoch(text); ok {
		return t.In(now.Location()), nil
	}
	moment, zone := cutZone(text, now)
	t, err := parseLocal(moment, text, now.In(zone))
	return t.In(now.Location()), err
}

// epochForm matches a Unix time since 2001 in seconds, milliseconds, microseconds or nanoseconds.
var epochForm = regexp.MustCompile(`^@?([1-9]\d{9})(?:((?:\d{3}){1,3})|\.(\d{1,9}))?$`)

func parseEpoch(text string) (time.Time, bool) {
	m := epochForm.FindStringSubmatch(text)
	if m == nil {
		return time.Time{}, false
	}
	seconds, _ := strconv.ParseInt(m[1], 10, 64) // epochForm allows only digits
	nanoseconds, _ := strconv.ParseInt((m[2] + m[3] + "000000000")[:9], 10, 64)
	return time.Unix(seconds, nanoseconds), true
}

// zoneForm matches a time of day with an offset, a zone name or both: 14:03+0100, 14:03:07 UTC, 14:03:07 +0100 CET.
var zoneForm = regexp.MustCompile(`^(.*?:\d\d(?::\d\d(?:[.,]\d+)?)?|\d{8}T\d{6}) ?(?:([-+](?:[01]\d|2[0-3])):?([0-5]\d)?)? ?([A-Za-z]*)$`)

// clockRange matches 09:00-10:00, which is more likely a period than a time with an offset.
var clockRange = regexp.MustCompile(`^[^-]+-\d\d:\d\d$`)

// cutZone removes the zone from a moment. Of the names, it knows UTC and the local ones, because others are ambiguous.
func cutZone(text string, now time.Time) (string, *time.Location) {
	m := zoneForm.FindStringSubmatch(text)
	if m == nil || clockRange.MatchString(text) {
		return text, now.Location()
	}
	moment, hours, minutes, name := m[1], m[2], m[3], strings.ToUpper(m[4])
	if hours != "" {
		offset, _ := quantity.Duration(hours + "h0" + minutes + "m") // zoneForm allows only digits
		return moment, time.FixedZone(name, int(offset.Seconds()))
	}
	if name == "Z" || name == "UTC" || name == "GMT" {
		return moment, time.UTC
	}
	for months := range 12 { // summer time and standard time
		if local, offset := now.AddDate(0, -months, 0).Zone(); local == name {
			return moment, time.FixedZone(name, offset)
		}
	}
	return text, now.Location()
}

// parseLocal reads a moment in the zone of now. whole is the text for errors.
func parseLocal(text, whole string, now time.Time) (time.Time, error) {
	if day, ok := strings.CutPrefix(text, "yesterday"); ok {
		return onDay(strings.TrimSpace(day), whole, now.AddDate(0, 0, -1))
	}
	if day, ok := strings.CutPrefix(text, "today"); ok {
		return onDay(strings.TrimSpace(day), whole, now)
	}
	if t, ok := parseDated(text, now); ok {
		return t, nil
	}
	t, err := onDay(text, whole, now)
	if err == nil && t.After(now) {
		t = t.AddDate(0, 0, -1)
	}
	return t, err
}

// backBy reads a span before now.
func backBy(span, text string, now time.Time) (time.Time, error) {
	d, err := quantity.Duration(span)
	if err != nil || d < 0 {
		return time.Time{}, badWhen(text)
	}
	return now.Add(-d), nil
}

// onDay puts a time of day on a day; none is its begin.
func onDay(clock, text string, day time.Time) (time.Time, error) {
	if clock == "" {
		clock = "00:00"
	}
	for _, form := range []string{"15:04:05", "15:04"} { // a fraction of a second may follow
		if t, err := time.Parse(form, clock); err == nil {
			y, m, d := day.Date()
			return time.Date(y, m, d, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), day.Location()), nil
		}
	}
	return time.Time{}, badWhen(text)
}

var dateSeparator = regexp.MustCompile(`(\d)[Tt]`)

// parseDated reads what has a date, of this year if it names none.
func parseDated(text string, now time.Time) (time.Time, bool) {
	text = dateSeparator.ReplaceAllString(text, "$1 ")
	for _, form := range []string{"2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02", "Mon 2006-01-02 15:04:05", "20060102 150405"} {
		if t, err := time.ParseInLocation(form, text, now.Location()); err == nil {
			return t, true
		}
	}
	for _, form := range []string{"01-02 15:04:05", "01-02 15:04"} {
		if t, err := time.ParseInLocation(form, text, now.Location()); err == nil {
			t = t.AddDate(now.Year(), 0, 0) // from year 0
			if t.After(now) {
				t = t.AddDate(-1, 0, 0)
			}
			return t, true
		}
	}
	return time.Time{}, false
}

func badWhen(text string) error {
	return Usagef("%q is not a valid time: use a form such as %s", text, WhenForms)
}
