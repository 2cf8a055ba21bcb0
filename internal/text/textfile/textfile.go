// Package textfile reads files that people save, so that the result does not depend on their editor or shell.
// No error quotes a file's content.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Read reads and decodes a file of at most BytesMax.
func Read(path string) ([]byte, error) { return ReadWith(ReadRaw, path) }

// ReadWith is Read with another function in place of ReadRaw.
func ReadWith(readFile func(string) ([]byte, error), path string) ([]byte, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return text, nil
}

// ReadTextArgument is ReadArgument followed by Decode.
func ReadTextArgument(path string, stdin io.Reader, limit int) ([]byte, error) {
	return ReadWith(func(string) ([]byte, error) { return ReadArgument(path, stdin, limit) }, path)
}

// Decode is ToUTF8 with line feeds as line ends, and without the marks that joining files on Windows leaves behind.
// Its error follows the file's name in a sentence.
func Decode(data []byte) ([]byte, error) {
	text, err := ToUTF8(data)
	if err != nil {
		return nil, err
	}
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "", "\x1a", "").Replace(string(text))), nil
}

// ToUTF8 decodes a text by its byte order mark. A text without a mark stays as it is, so a comment may be in Latin-1.
// It refuses binary data. Its error follows the file's name in a sentence.
func ToUTF8(data []byte) ([]byte, error) {
	const replacement = "\ufffd"
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil || bytes.Count(text, []byte(replacement)) > bytes.Count(data, []byte(replacement)) {
		return nil, errors.New("begins with a byte order mark, but is truncated or continues in another encoding: save it as UTF-8")
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("contains NUL bytes, so it is binary, UTF-32, or UTF-16 without a byte order mark: save it as UTF-8 text")
	}
	return text, nil
}
