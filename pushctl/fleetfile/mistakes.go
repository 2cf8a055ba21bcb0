package fleetfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// mistakesMax limits the mistakes that are collected, and so the time for suggestions.
const mistakesMax = 50

// Mistakes are the errors of files that are valid TOML. Most begin with a file and a line.
type Mistakes []error

// add ignores nil, and an error that it has already.
func (m *Mistakes) add(err error) {
	if err != nil && !m.full() && !slices.ContainsFunc(*m, func(e error) bool { return e.Error() == err.Error() }) {
		*m = append(*m, err)
	}
}

func (m *Mistakes) full() bool { return len(*m) >= mistakesMax }

func (m *Mistakes) err() error {
	if len(*m) == 0 {
		return nil
	}
	return *m
}

var fileAndLine = regexp.MustCompile(`^(.*?):(\d+): `)

func positionOf(text string) (file string, line int) {
	if match := fileAndLine.FindStringSubmatch(text); match != nil {
		file = match[1]
		line, _ = strconv.Atoi(match[2]) // only digits
	}
	return file, line
}

// Error has a line for each mistake, in the order of the lines of each file.
func (m Mistakes) Error() string {
	var lines []string
	for _, err := range m {
		lines = append(lines, err.Error())
	}
	if len(lines) == 1 {
		return lines[0]
	}
	slices.SortStableFunc(lines, func(a, b string) int {
		fileA, lineA := positionOf(a)
		fileB, lineB := positionOf(b)
		return cmp.Or(cmp.Compare(fileA, fileB), cmp.Compare(lineA, lineB))
	})
	count := strconv.Itoa(len(m))
	if m.full() {
		count = "at least " + count
	}
	return fmt.Sprintf("nothing was changed, because of %s mistakes:\n  %s", count, strings.Join(lines, "\n  "))
}

// Unwrap returns the mistakes.
func (m Mistakes) Unwrap() []error { return m }
