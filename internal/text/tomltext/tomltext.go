// Package tomltext decodes TOML within limits. The library stores the full name of every key, so its memory grows
// with the square of the depth, and with the length of a table's name times the number of its keys.
//
// A limit on the size cannot replace these limits, because 32 KB of nested tables take 700 MB. Nor can a count of dots
// and brackets, because it cannot tell a dotted key from a list of addresses in a string. Version 1.6.0 of the library
// has no limits, and go-toml cannot replace it: it refuses files that nodes have accepted, such as one with auth.mode
// before an [auth] table.
package tomltext

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/BurntSushi/toml"
)

const (
	depthMax     = 16       // of tables, and of brackets
	nameBytesMax = 16 << 20 // of the full names of all keys together
)

// ErrLimit is wrapped by the errors about limits. They quote no content.
var ErrLimit = errors.New("the TOML is too complex")

// Decode is toml.Decode, but first checks the limits.
func Decode(text []byte, into any) (toml.MetaData, error) {
	if err := checkLimits(text); err != nil {
		return toml.MetaData{}, err
	}
	return toml.Decode(string(text), into)
}

// name is the size of a key's full name.
type name struct{ parts, bytes int }

// bracket is an open array or inline table.
type bracket struct {
	key     name
	isArray bool
}

// scanner follows the structure of valid TOML. The library stops at the first syntax error.
type scanner struct {
	table, key name
	open       []bracket
	inValue    bool
	nameBytes  int
}

func checkLimits(text []byte) error {
	var s scanner
	for at := 0; at < len(text); {
		n := tokenLength(text[at:])
		s.take(text[at], n)
		at += n
		if s.key.parts > depthMax || len(s.open) > depthMax {
			return fmt.Errorf("%w: line %d is nested deeper than %d levels", ErrLimit, 1+bytes.Count(text[:at], []byte("\n")), depthMax)
		}
		if s.nameBytes > nameBytesMax {
			return fmt.Errorf("%w: the full names of its keys add up to more than %d MiB", ErrLimit, nameBytesMax>>20)
		}
	}
	return nil
}

// take advances by a token of n bytes that begins with c.
func (s *scanner) take(c byte, n int) {
	inHeader := !s.inValue && len(s.open) == 0
	switch {
	case c == '#' || c == ' ' || c == '\t':
	case c == '\n' && len(s.open) == 0:
		s.key, s.inValue = s.table, false
	case c == '[' && inHeader:
		s.key = name{}
	case c == ']' && inHeader:
		s.endPart()
		s.table, s.inValue = s.key, true
	case c == '[' || c == '{':
		s.inValue = c == '['
		s.open = append(s.open, bracket{s.key, s.inValue})
	case (c == ']' || c == '}') && len(s.open) > 0:
		s.key, s.inValue = s.open[len(s.open)-1].key, true
		s.open = s.open[:len(s.open)-1]
	case c == ',' && len(s.open) > 0:
		s.key, s.inValue = s.open[len(s.open)-1].key, s.open[len(s.open)-1].isArray
		s.nameBytes += s.key.bytes // The library also stores the name for each table of an array.
	case s.inValue:
	case c == '.' || c == '=':
		s.endPart()
		s.inValue = c == '='
	default:
		s.key.bytes += n
	}
}

func (s *scanner) endPart() {
	const stringHeaderBytes = 16
	s.key.parts++
	s.key.bytes += stringHeaderBytes
	s.nameBytes += s.key.bytes
}

// tokenLength returns the length of the comment or string at the start of text, or 1.
func tokenLength(text []byte) int {
	switch text[0] {
	case '#':
		line, _, _ := bytes.Cut(text, []byte("\n"))
		return len(line)
	case '"', '\'':
		return stringLength(text)
	}
	return 1
}

func stringLength(text []byte) int {
	quote := text[:1]
	if triple := bytes.Repeat(quote, 3); bytes.HasPrefix(text, triple) {
		quote = triple
	}
	for at := len(quote); at < len(text); at++ {
		switch {
		case text[at] == '\\' && quote[0] == '"':
			at++
		case bytes.HasPrefix(text[at:], quote) && len(quote) == 1:
			return at + 1
		case bytes.HasPrefix(text[at:], quote): // The content may end with quotes.
			return len(text) - len(bytes.TrimLeft(text[at:], string(quote)))
		}
	}
	return len(text)
}
