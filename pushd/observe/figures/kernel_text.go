package figures

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
)

// What follows cuts texts of the kernel without making any string.

// cutLine returns the first line and what is behind it.
func cutLine(b []byte) (line, rest []byte) {
	if i := bytes.IndexByte(b, '\n'); i >= 0 {
		return b[:i], b[i+1:]
	}
	return b, nil
}

// cutWord returns the first word and what is behind it; an empty one at the
// end.
func cutWord(b []byte) (word, rest []byte) {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t') {
		b = b[1:]
	}
	for i, c := range b {
		if c == ' ' || c == '\t' || c == '\n' {
			return b[:i], b[i:]
		}
	}
	return b, nil
}

// number reads a whole number without sign, also behind a name as in total=7;
// Missing if it is none.
func number(b []byte, base uint64) int64 {
	b = b[bytes.IndexByte(b, '=')+1:]
	if len(b) == 0 || len(b) > 20 {
		return record.Missing
	}
	n := uint64(0)
	for _, c := range b {
		digit := uint64(c - '0')
		if c >= 'a' {
			digit = uint64(c-'a') + 10
		}
		if digit >= base {
			return record.Missing
		}
		n = n*base + digit
	}
	return int64(n &^ (1 << 63)) // some counters of the kernel wrap at 64 bits
}

// column is a figure and where the kernel has its number. Several columns of one
// figure are added up.
type column struct {
	key string
	Figure
}

// columnsOf gives figures and where each key's number goes.
func columnsOf(table []column) (figures []Figure, at map[string]int) {
	at = map[string]int{}
	for _, c := range table {
		i := slices.IndexFunc(figures, func(f Figure) bool { return f.Name == c.Name })
		if i < 0 {
			i = len(figures)
			figures = append(figures, c.Figure)
		}
		at[c.key] = i
	}
	return figures, at
}

// named is a source of lines with a name and numbers. The key of a column is the
// name and which word behind it is the number, the first if it does not say.
// cut finds the name in a line, and what is behind it.
func named(path string, table []column, cut func(line []byte) (name, rest []byte)) *source {
	figures, at := columnsOf(table)
	rows := map[string][]int{}
	for key, figure := range at {
		name, word, _ := strings.Cut(key, " ")
		n, _ := strconv.Atoi(cmp.Or(word, "1"))
		for len(rows[name]) < n {
			rows[name] = append(rows[name], -1)
		}
		rows[name][n-1] = figure
	}
	s := &source{path: path, figures: figures, base: 10}
	s.parse = func(b []byte, v []int64) {
		var line []byte
		for len(b) > 0 {
			line, b = cutLine(b)
			name, rest := cut(line)
			s.put(rest, rows[string(name)], v)
		}
	}
	return s
}

// firstWord is a name with or without a colon.
func firstWord(line []byte) (name, rest []byte) {
	name, rest = cutWord(line)
	return bytes.TrimSuffix(name, []byte{':'}), rest
}

// put adds the numbers of a line to the figures that each of its words belongs
// to; -1 is none.
func (s *source) put(line []byte, to []int, v []int64) {
	var word []byte
	for _, i := range to {
		word, line = cutWord(line)
		if i < 0 {
			continue
		}
		switch n := number(word, s.base); {
		case n == record.Missing:
		case v[i] == record.Missing:
			v[i] = n
		default:
			v[i] += n
		}
	}
}

// headed is a source of two lines for each protocol: the names, the values. The
// key of a column is PROTOCOL.NAME.
func headed(path string, table []column) *source {
	figures, at := columnsOf(table)
	var known []heading
	s := &source{path: path, figures: figures, base: 10}
	s.parse = func(b []byte, v []int64) {
		var names, values []byte
		for i := 0; len(b) > 0; i++ {
			names, b = cutLine(b)
			values, b = cutLine(b)
			if i == len(known) {
				known = append(known, heading{})
			}
			known[i].learn(names, at)
			_, values = cutWord(values)
			s.put(values, known[i].to, v)
		}
	}
	return s
}

// heading is a line of names that was seen before: names are looked up once.
type heading struct {
	line []byte
	to   []int // field of each column up to the last one that has one, else -1
}

func (h *heading) learn(line []byte, at map[string]int) {
	if bytes.Equal(h.line, line) {
		return
	}
	h.line, h.to = bytes.Clone(line), nil
	protocol, names := cutWord(line)
	last := 0
	for len(names) > 0 {
		var name []byte
		name, names = cutWord(names)
		to, ok := at[string(bytes.TrimSuffix(protocol, []byte{':'}))+"."+string(name)]
		if !ok {
			to = -1
		}
		if h.to = append(h.to, to); ok {
			last = len(h.to)
		}
	}
	h.to = h.to[:last]
}
