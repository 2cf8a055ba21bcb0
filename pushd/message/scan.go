package message

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

// depthMax limits the nesting of arrays and objects. Clients must parse the data, and few of them handle more.
const depthMax = 256

// scanner reads JSON text (RFC 8259) in one pass, and allocates only for errors. The caller has checked that the
// text is UTF-8.
type scanner struct {
	b []byte
	i int
	// breaks: white space that is a line break was seen since it was cleared.
	breaks bool
}

func (s *scanner) errorf(format string, args ...any) error {
	return BadJSON("byte %d: %s", s.i+1, fmt.Sprintf(format, args...))
}

// unexpected returns an error that names the next byte and the expected token.
func (s *scanner) unexpected(want string) error {
	if s.i >= len(s.b) {
		return s.errorf("unexpected end of JSON, expected %s", want)
	}
	return s.errorf("found %q, expected %s", s.b[s.i], want)
}

// space skips white space and returns the next byte, or 0 at the end. A NUL byte is never valid there, so the two
// need no distinction.
func (s *scanner) space() byte {
	for ; s.i < len(s.b); s.i++ {
		switch c := s.b[s.i]; c {
		case ' ', '\t':
		case '\n', '\r':
			s.breaks = true
		default:
			return c
		}
	}
	return 0
}

// value moves past one value of any kind.
func (s *scanner) value() error {
	var ends [depthMax]byte // of the arrays and objects that are open
	for depth := 0; ; {
		switch c := s.space(); c {
		case '{', '[':
			if depth == depthMax {
				return &Error{Code: "too_deep", Message: fmt.Sprintf("byte %d: nested deeper than %d; flatten the data", s.i+1, depthMax)}
			}
			s.i++
			ends[depth] = c + 2 // '}' and ']' are two after '{' and '['
			depth++
			if s.space() == c+2 {
				break
			}
			if c == '{' {
				if _, err := s.name(); err != nil {
					return err
				}
			}
			continue
		default:
			if err := s.scalar(c); err != nil {
				return err
			}
		}
		for depth > 0 && s.space() == ends[depth-1] {
			s.i++
			depth--
		}
		if depth == 0 {
			return nil
		}
		if s.space() != ',' {
			return s.unexpected(fmt.Sprintf(`"," or "%c"`, ends[depth-1]))
		}
		s.i++
		if ends[depth-1] == '}' {
			if _, err := s.name(); err != nil {
				return err
			}
		}
	}
}

// scalar moves past a value that begins with c.
func (s *scanner) scalar(c byte) (err error) {
	switch c {
	case '"':
		_, err = s.string()
		return err
	case 't':
		return s.literal("true")
	case 'f':
		return s.literal("false")
	case 'n':
		return s.literal("null")
	}
	return s.number()
}

// name moves past the name of an object's member and its colon.
func (s *scanner) name() (raw []byte, err error) {
	if s.space() != '"' {
		return nil, s.unexpected("a field name")
	}
	if raw, err = s.string(); err != nil {
		return nil, err
	}
	if s.space() != ':' {
		return nil, s.unexpected(`":"`)
	}
	s.i++
	return raw, nil
}

func (s *scanner) literal(word string) error {
	if len(s.b)-s.i < len(word) || string(s.b[s.i:s.i+len(word)]) != word {
		return s.unexpected("a JSON value")
	}
	s.i += len(word)
	return nil
}

func (s *scanner) digits() bool {
	start := s.i
	for s.i < len(s.b) && s.b[s.i]-'0' <= 9 {
		s.i++
	}
	return s.i > start
}

func (s *scanner) number() error {
	if s.i < len(s.b) && s.b[s.i] == '-' {
		s.i++
	}
	if s.i < len(s.b) && s.b[s.i] == '0' {
		s.i++
	} else if !s.digits() {
		return s.unexpected("a JSON value")
	}
	if s.i < len(s.b) && s.b[s.i] == '.' {
		s.i++
		if !s.digits() {
			return s.unexpected("a digit")
		}
	}
	if s.i < len(s.b) && s.b[s.i]|0x20 == 'e' {
		s.i++
		if s.i < len(s.b) && (s.b[s.i] == '+' || s.b[s.i] == '-') {
			s.i++
		}
		if !s.digits() {
			return s.unexpected("a digit")
		}
	}
	return nil
}

const (
	ones  = 0x0101010101010101
	highs = 0x8080808080808080
)

// special marks the bytes of v that are a quote, a backslash or a control
// character; the lowest mark is exact (Mycroft's test for a zero byte).
func special(v uint64) uint64 {
	q, b := v^(ones*'"'), v^(ones*'\\')
	return ((q-ones)&^q | (b-ones)&^b | (v-ones*0x20)&^v) & highs
}

// string moves past a string, whose quote is next, and returns what is between
// the quotes, as written.
func (s *scanner) string() (raw []byte, err error) {
	s.i++
	start := s.i
	for {
		for s.i+8 <= len(s.b) {
			if m := special(binary.LittleEndian.Uint64(s.b[s.i:])); m != 0 {
				s.i += bits.TrailingZeros64(m) >> 3
				break
			}
			s.i += 8
		}
		if s.i >= len(s.b) {
			return nil, s.errorf("the JSON ends inside a string")
		}
		switch c := s.b[s.i]; {
		case c == '"':
			raw = s.b[start:s.i]
			s.i++
			return raw, nil
		case c == '\\':
			if err := s.escape(); err != nil {
				return nil, err
			}
		case c < 0x20:
			return nil, s.errorf("control character %#02x in a string; write it as \\u%04x", c, c)
		default:
			s.i++ // within the last seven bytes
		}
	}
}

func (s *scanner) escape() error {
	s.i++
	if s.i >= len(s.b) {
		return s.errorf("the JSON ends inside a string")
	}
	switch s.b[s.i] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		s.i++
		return nil
	case 'u':
		s.i++
		if _, ok := hex4(s.b[s.i:]); !ok {
			return s.errorf(`\u must be followed by four hexadecimal digits`)
		}
		s.i += 4
		return nil
	}
	return s.errorf(`\%c is not a valid JSON escape`, s.b[s.i])
}

func hex4(b []byte) (r rune, ok bool) {
	if len(b) < 4 {
		return 0, false
	}
	for _, c := range b[:4] {
		v, ok := hexDigit(c)
		if !ok {
			return 0, false
		}
		r = r<<4 | rune(v)
	}
	return r, true
}

func hexDigit(c byte) (v byte, ok bool) {
	switch {
	case c-'0' <= 9:
		return c - '0', true
	case c|0x20 >= 'a' && c|0x20 <= 'f':
		return c | 0x20 - 'a' + 10, true
	}
	return 0, false
}

// text decodes a scanned string. Escapes are rare in names and IDs; the decoded value then goes to m.scratch.
func (m *Message) text(raw []byte) Text {
	if bytes.IndexByte(raw, '\\') < 0 {
		return Text{raw, raw}
	}
	start := len(m.scratch)
	m.scratch = unescape(m.scratch, raw)
	return Text{raw, m.scratch[start:len(m.scratch):len(m.scratch)]}
}

var escaped = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'} // constant

// HasHalfSurrogate reports whether a valid JSON text has the escape of half a surrogate pair, which is no character.
// Python writes such escapes for the bytes that it could not decode.
func HasHalfSurrogate(text []byte) bool {
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 {
			return false
		}
		isUnit := text[i+1] == 'u'
		text = text[i+2:]
		if r, _ := hex4(text); isUnit && utf16.IsSurrogate(r) {
			if !bytes.HasPrefix(text[4:], []byte(`\u`)) {
				return true
			}
			if low, _ := hex4(text[6:]); utf16.DecodeRune(r, low) == utf8.RuneError {
				return true
			}
			text = text[10:]
		}
	}
}

// HalfSurrogate returns the refusal of a field for which HasHalfSurrogate is true.
func HalfSurrogate(field string) error {
	return BadField("%.60s has half of a surrogate pair, so it is not Unicode: check how the name was read", field)
}

// unescape appends the value of a scanned string. Half a surrogate pair becomes U+FFFD, as everywhere in Go.
func unescape(dst, raw []byte) []byte {
	for i := 0; i < len(raw); {
		if raw[i] != '\\' {
			dst = append(dst, raw[i])
			i++
			continue
		}
		if raw[i+1] != 'u' {
			dst = append(dst, escaped[raw[i+1]])
			i += 2
			continue
		}
		r, _ := hex4(raw[i+2:])
		i += 6
		if utf16.IsSurrogate(r) {
			low := rune(0)
			if i+6 <= len(raw) && raw[i] == '\\' && raw[i+1] == 'u' {
				low, _ = hex4(raw[i+2:])
			}
			if r = utf16.DecodeRune(r, low); r != utf8.RuneError {
				i += 6
			}
		}
		dst = utf8.AppendRune(dst, r)
	}
	return dst
}
