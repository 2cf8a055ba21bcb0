package wire

import (
	"bytes"
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// AppendString appends s as a JSON string (RFC 8259 section 7). Bytes that are
// not UTF-8 become U+FFFD, so that a frame is always valid text.
func AppendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return append(dst, '"')
}

// Member reads the next key and value of a JSON object, which must be valid. b
// begins with its brace, or is the rest of the member before; behind the last
// one key is nil.
func Member(b []byte) (key, value, rest []byte) {
	b = skipSpace(b)
	if b[0] == '}' {
		return nil, nil, nil
	}
	b = skipSpace(b[1:]) // the brace or a comma
	if b[0] == '}' {
		return nil, nil, nil
	}
	n := valueLen(b)
	key, b = b[:n:n], skipSpace(b[n:])
	b = skipSpace(b[1:]) // the colon
	n = valueLen(b)
	return key, b[:n:n], b[n:]
}

// KeyText is a key without quotes; one with escapes is rare and decoded.
func KeyText(raw []byte) []byte {
	if inner := raw[1 : len(raw)-1]; bytes.IndexByte(inner, '\\') < 0 {
		return inner
	}
	s, _ := unescape(raw)
	return []byte(s)
}

// valueLen is the length of the JSON value at the start of b.
func valueLen(b []byte) int {
	switch b[0] {
	case '"':
		return stringLen(b)
	case '{', '[':
		return nestedLen(b)
	}
	if n := bytes.IndexAny(b, ",]} \t\r\n"); n >= 0 {
		return n
	}
	return len(b)
}

func stringLen(b []byte) int {
	for i := 1; ; i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
}

func nestedLen(b []byte) int {
	depth := 0
	for i := 0; ; i++ {
		switch b[i] {
		case '"':
			i += stringLen(b[i:]) - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
}

// Deeper reports whether a valid JSON value nests deeper than a limit.
func Deeper(b []byte, limit int) bool {
	depth := 0
	for i := 0; i < len(b) && depth <= limit; i++ {
		switch b[i] {
		case '"':
			i += stringLen(b[i:]) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
	}
	return depth > limit
}

func skipSpace(b []byte) []byte {
	for len(b) > 0 && strings.IndexByte(" \t\r\n", b[0]) >= 0 {
		b = b[1:]
	}
	return b
}

// Unquote decodes a JSON string; ok is false for any other value. Bytes that
// are not UTF-8 become U+FFFD, as encoding/json has it.
func Unquote(raw []byte) (s string, ok bool) {
	if len(raw) < 2 || raw[0] != '"' {
		return "", false
	}
	if inner := raw[1 : len(raw)-1]; bytes.IndexByte(inner, '\\') < 0 && utf8.Valid(inner) {
		return string(inner), true
	}
	return unescape(raw)
}

func unescape(raw []byte) (string, bool) {
	var s string
	err := json.Unmarshal(raw, &s)
	return s, err == nil
}
