package guard

import (
	"strings"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

type tokenKind uint8

const (
	tokEnd      tokenKind = iota
	tokName               // drops.10s
	tokQuantity           // 5/s
	tokOp                 // < <= > >= == !=
	tokAnd
	tokOr
	tokNot
	tokOpen
	tokClose
	tokBad // no token starts like this
)

type token struct {
	kind   tokenKind
	text   string
	column int // from 1
}

// scanner cuts a text into tokens.
type scanner struct {
	text string
	at   int
	tok  token
}

// signs are what stands for itself, the longer ones first.
var signs = []struct {
	text string
	kind tokenKind
}{{"&&", tokAnd}, {"||", tokOr}, {"<=", tokOp}, {">=", tokOp}, {"==", tokOp}, {"!=", tokOp},
	{"<", tokOp}, {">", tokOp}, {"!", tokNot}, {"(", tokOpen}, {")", tokClose}}

const (
	digits  = "0123456789"
	letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_"
	// attached characters belong to a quantity, so that an error can quote the whole of a mistyped one.
	attached = digits + letters + ".,%/µμ-+"
)

// next moves on to the following token.
func (s *scanner) next() {
	s.skip(" \t\r\n")
	s.tok = token{column: s.at + 1}
	if s.at == len(s.text) {
		return
	}
	rest := s.text[s.at:]
	for _, sign := range signs {
		if strings.HasPrefix(rest, sign.text) {
			s.take(sign.kind, len(sign.text))
			return
		}
	}
	switch c := rest[0]; {
	case strings.IndexByte(letters, c) >= 0:
		n := span(rest, letters+digits+".")
		s.take(wordKind(rest[:n]), n)
	case strings.IndexByte(".-+", c) >= 0 || quantity.Length(rest) > 0:
		n := quantity.Length(rest)
		s.take(tokQuantity, n+span(rest[n:], attached))
	default:
		_, n := utf8.DecodeRuneInString(rest)
		s.take(tokBad, n)
	}
}

// wordKind tells names from the words for &&, || and !.
func wordKind(word string) tokenKind {
	switch word {
	case "and":
		return tokAnd
	case "or":
		return tokOr
	case "not":
		return tokNot
	}
	return tokName
}

func (s *scanner) take(kind tokenKind, n int) {
	s.tok.kind, s.tok.text = kind, s.text[s.at:s.at+n]
	s.at += n
}

func (s *scanner) skip(set string) { s.at += span(s.text[s.at:], set) }

// span counts the leading bytes that belong to characters of the set.
func span(s, set string) int { return len(s) - len(strings.TrimLeft(s, set)) }
