package grouppolicy

import (
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"
)

// Limits is the part of a Table that the message store applies and records. It has a line for each entry: the pattern,
// messages_max, and age_max in seconds, separated by tabs. It is empty if no entry has a limit.
type Limits string

// Limit has 0 where the store's default applies.
type Limit struct {
	Messages int64
	Age      time.Duration
}

// Limits includes an entry without limits if it can take precedence over an entry that has some.
func (t Table) Limits() Limits {
	var text []byte
	end := 0
	for _, e := range t {
		text = fmt.Appendf(text, "%s\t%d\t%d\n", e.Pattern, e.MessagesMax, e.AgeMax/time.Second)
		if e.MessagesMax != 0 || e.AgeMax != 0 {
			end = len(text)
		}
	}
	return Limits(text[:end])
}

// Of returns the limit of a group. The group "" has none.
func (l Limits) Of(group string) Limit {
	for line := range strings.Lines(string(l)) {
		if pattern, numbers, _ := strings.Cut(line, "\t"); group != "" && matches(pattern, group) {
			return parseLimit(numbers)
		}
	}
	return Limit{}
}

// All yields the limit of each entry.
func (l Limits) All() iter.Seq[Limit] {
	return func(yield func(Limit) bool) {
		for line := range strings.Lines(string(l)) {
			if _, numbers, _ := strings.Cut(line, "\t"); !yield(parseLimit(numbers)) {
				return
			}
		}
	}
}

// Highest returns the highest number of messages and the highest age.
func (l Limits) Highest() (highest Limit) {
	for one := range l.All() {
		highest = Limit{max(highest.Messages, one.Messages), max(highest.Age, one.Age)}
	}
	return highest
}

func parseLimit(numbers string) Limit {
	count, age, _ := strings.Cut(strings.TrimSuffix(numbers, "\n"), "\t")
	messages, _ := strconv.ParseInt(count, 10, 64) // Table.Limits has written both
	seconds, _ := strconv.ParseInt(age, 10, 64)
	return Limit{messages, time.Duration(seconds) * time.Second}
}
