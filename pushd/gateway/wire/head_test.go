package wire

import (
	"bytes"
	"net/http"
	"reflect"
	"testing"
)

// asHeader returns the fields as net/http has them, which adds Cache-Control for a Pragma.
func asHeader(f fields) http.Header {
	h := http.Header{}
	for _, f := range f {
		h.Add(f.name, f.value)
	}
	h.Del("Cache-Control")
	return h
}

// FuzzPlainHead checks that net/http reads the same from every head that parsePlainHead accepts.
func FuzzPlainHead(f *testing.F) {
	for _, s := range []string{
		get("/connect?user=a%20b&group=g#x", wsHeaders), get("/app/key-1?protocol=7", wsHeaders+"Pragma: no-cache\r\nA:\r\na:  b \r\n"),
		get("/connect?", ""), get("//connect", "HOST: b\r\n"), get("/conn%65ct", ""), get("/connect", "Content-Length : 5\r\n"),
		get("/connect", "content-length: 5\r\n"), get("/connect", "Transfer-Encoding: chunked\r\n"), get("/connect", "A: b\nC: d\r\n"),
		get("/connect", "A: b\r\n c\r\n"), get("/connect", "Trailer: Content-Length\r\nConnection: close\r\n"), "GET / HTTP/1.1\r\n\r\n",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		end := bytes.Index(b, []byte(headEnd))
		if end < 0 {
			return
		}
		head := b[:end+len(headEnd)]
		got, ok := parsePlainHead(head, nil)
		if !ok {
			return
		}
		want, err := parseAnyHead(head, nil)
		if err != nil {
			t.Fatalf("accepted %q, which net/http refuses: %v", head, err)
		}
		if !reflect.DeepEqual(asHeader(got.fields), asHeader(want.fields)) || *got.url() != *want.url() {
			t.Fatalf("%q: %+v, want %+v", head, got, want)
		}
		got.fields, want.fields, want.parsed = nil, nil, nil
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%q: %+v, want %+v", head, got, want)
		}
	})
}

func TestBrowserHandshakeIsPlain(t *testing.T) {
	head := get("/connect?token=a.b-c_d&resume=1", wsHeaders+"User-Agent: Mozilla/5.0 (X11; Linux x86_64)\r\nOrigin: https://app.test\r\n"+
		"Cookie: a=b; c=\"d\"\r\nSec-WebSocket-Extensions: permessage-deflate; client_max_window_bits\r\n")
	if h, ok := parsePlainHead([]byte(head), nil); !ok || h.fields.get("origin") != "https://app.test" {
		t.Errorf("%+v, %v", h, ok)
	}
}
