package tlstest

import "strings"

// Saved is a PEM file in another encoding.
type Saved struct {
	Content []byte
	Cause   string // part of the error that it must give; "" if it must load
}

// AsWindowsSaves returns a PEM text with CRLF in several encodings, by their names.
func AsWindowsSaves(text []byte) map[string]Saved {
	crlf := strings.ReplaceAll(string(text), "\n", "\r\n")
	wide := strings.Join(strings.Split(crlf, ""), "\x00")
	return map[string]Saved{
		"UTF-8 with a mark":     {[]byte("\ufeff" + crlf), ""},
		"UTF-16LE":              {[]byte("\xff\xfe" + wide + "\x00"), ""},
		"UTF-16BE":              {[]byte("\xfe\xff\x00" + wide), ""},
		"UTF-16 without a mark": {[]byte(wide + "\x00"), "UTF-16 without a byte order mark: save it as UTF-8"},
		"truncated UTF-16":      {[]byte("\xff\xfe" + wide), "truncated or continues in another encoding"},
	}
}
