package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"
)

func inUTF16(order binary.ByteOrder, text string) string {
	data, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(data)
}

// checker returns a function that expects a result, or after "!" a part of the error.
func checker(t *testing.T, read func([]byte) ([]byte, error)) func(in, want string) {
	return func(in, want string) {
		t.Helper()
		got, err := read([]byte(in))
		cause, fails := strings.CutPrefix(want, "!")
		if fails && !strings.Contains(fmt.Sprint(err), cause) || !fails && (err != nil || string(got) != want) {
			t.Errorf("%q: got %q and %v, want %q", in, got, err, want)
		}
	}
}

func TestDecode(t *testing.T) {
	f := checker(t, Decode)
	const want = "# é😀\nb\n"
	for _, text := range []string{want, "\ufeff# é😀\r\nb\r\n", "# é😀\rb\r", "# é😀\n\ufeffb\n\x1a"} {
		f(text, want)
		f(inUTF16(binary.LittleEndian, "\ufeff"+text), want)
		f(inUTF16(binary.BigEndian, "\ufeff"+text), want)
	}
	f("# \xe9\n", "# \xe9\n")
	f("\xff\xfea\x00b", "!truncated")
	f("\ufeff# \xe9\n", "# \xe9\n")
	f(inUTF16(binary.LittleEndian, want), "!UTF-16 without a byte order mark")
	f("a\nb\x00\n\x00", "!NUL bytes")
	f("\xff\xfe\x00\x00a\x00\x00\x00", "!UTF-32")
}

func TestSharedSecret(t *testing.T) {
	f := checker(t, SharedSecret)
	hex := strings.Repeat("0f", 32)
	f("\ufeff"+hex+"\r\n", hex)
	f(" "+hex+" \t\r\n", hex)
	f(hex[:31]+" \n", hex[:31]+" ") // too short without its blank
	f(inUTF16(binary.LittleEndian, "\ufeff"+hex+"\r\n"), hex)
	f(inUTF16(binary.LittleEndian, "\ufeff"+hex)+"\n", "!UTF-16 that is damaged")
	f(inUTF16(binary.LittleEndian, hex), "!lacks a byte order mark")
	f(hex+"\n"+hex, "!more than one line")
	f("# production\r"+hex, "!more than one line")
	f(`{"keys": [{"kty": "RSA"}]}`, "!key set")
	f("ssh-ed25519 AAAAC3Nza", "!public key")
	wrapped := strings.Repeat("x+", 32) + "\nxw=="
	f(wrapped+"\n", wrapped)
	for _, start := range []string{"", "\xff\xfe", "\xfe\xff", "a\x00b\x00", "{"} {
		random := start + strings.Repeat("\x81\x4e\r\n\x93\x55", 6)
		f(random, random)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		_ = CheckNewSecret(data)
		if text, _ := Decode(data); bytes.ContainsAny(text, "\r\x00") {
			t.Errorf("%q", text)
		}
	})
}

func TestPassphraseInAnAmbiguousEncodingIsRefused(t *testing.T) {
	f := func(data, want string) {
		t.Helper()
		if got, err := Passphrase([]byte(data)); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v", data, got, err)
		}
	}
	f("word\r\n", "word")
	f("\xff\xfew\x00o\x00r\x00d\x00", "word")
	f("\x80\x81\x00\x82\x83\x84\x85\x86\x87", "\x80\x81\x00\x82\x83\x84\x85\x86\x87")
	f("w\x00o\x00r\x00d\x00", "")
}
