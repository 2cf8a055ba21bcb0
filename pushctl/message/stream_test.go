package message

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestChunksHaveWholeCharacters(t *testing.T) {
	f := func(in io.Reader, fails bool, want ...string) {
		t.Helper()
		var got []string
		err := eachChunk(in, func(text []byte) error {
			got = append(got, string(text))
			return nil
		})
		if (err != nil) != fails || !slices.Equal(got, want) {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
	f(strings.NewReader(""), false)
	f(strings.NewReader("a\nb"), false, "a\nb")
	f(iotest.OneByteReader(strings.NewReader("aü😀")), false, "a", "ü", "😀")
	f(iotest.OneByteReader(strings.NewReader("a\xc3")), true, "a")
	f(strings.NewReader("\xff\xfea\x00b\x00"), true)
}
