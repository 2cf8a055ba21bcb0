package webhook

import (
	"strings"
	"testing"
)

func TestBadHeadersAreRefusedWithoutTheirValues(t *testing.T) {
	for _, text := range []string{"hunter2", "Bearer hunter2: a", ": hunter2", "Content-Type: hunter2", "X-Key: hunter2\rb"} {
		_, err := ParseHeaders([]byte(text))
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzParseHeaders(f *testing.F) {
	f.Add([]byte("Authorization: Bearer a:b\r\n\nX-Empty:\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		headers, err := ParseHeaders(text)
		for name, value := range headers {
			if err == nil && strings.ContainsAny(name+value, "\r\n\x00") {
				t.Errorf("accepted %q: %q", name, value)
			}
		}
	})
}
