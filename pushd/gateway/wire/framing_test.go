package wire

import "testing"

func TestConflictingFramingEndsKeepAlive(t *testing.T) {
	head := get("/connect", "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n")
	h, e := parseHead([]byte(head), nil)
	if e != nil {
		t.Fatal(e)
	}
	r, e := readRequest(&h, nil)
	if e != nil || r.KeepAlive {
		t.Errorf("got %+v, %v; want a request without keep-alive", r, e)
	}
}
