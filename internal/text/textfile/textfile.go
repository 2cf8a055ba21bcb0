// Package textfile reads files that people save, so that the result does not depend on their editor or shell.
// No error quotes a file's content.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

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

// Decode is ToUTF8 with line feeds as line ends. It also removes the byte order marks of joined files and
// padding at the end, and refuses binary data. Its error follows the file's name in a sentence.
func Decode(data []byte) ([]byte, error) {
	text, err := ToUTF8(data)
	if err != nil {
		return nil, err
	}
	text = bytes.TrimRight(text, "\x00\x1a")
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("contains NUL bytes, so it is binary or mixes UTF-16 with another encoding: save it as UTF-8 text")
	}
	for _, lineEnd := range []string{"\r\r\n", "\r\n", "\r", "\n" + byteOrderMark} {
		text = bytes.ReplaceAll(text, []byte(lineEnd), []byte("\n"))
	}
	return text, nil
}

// ToUTF8 converts UTF-16, and removes a leading byte order mark. Other bytes stay, so a comment may be in
// Latin-1. Its error follows the file's name in a sentence.
func ToUTF8(data []byte) ([]byte, error) {
	if isUTF32(data) {
		return nil, errors.New("is encoded as UTF-32: save it as UTF-8")
	}
	if order := utf16Order(data); order != nil {
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		runes := utf16.Decode(units)
		if len(data)%2 != 0 || slices.Contains(runes, utf8.RuneError) {
			return nil, errors.New("begins as UTF-16, but is truncated or continues in another encoding: save it as UTF-8")
		}
		data = []byte(string(runes))
	}
	return bytes.TrimLeft(data, byteOrderMark), nil
}

func isUTF32(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")) || bytes.HasPrefix(data, []byte("\x00\x00\xfe\xff"))
}

// utf16Order recognizes UTF-16 by its byte order mark or by two leading Latin characters. Otherwise it returns nil.
func utf16Order(data []byte) binary.ByteOrder {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		latin := func(at int) bool { return order.Uint16(data[at:]) > 0 && order.Uint16(data[at:]) <= unicode.MaxLatin1 }
		if len(data) >= 2 && order.Uint16(data) == 0xfeff || len(data) >= 4 && latin(0) && latin(2) {
			return order
		}
	}
	return nil
}
