package native_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"unicode/utf8"

	gobwas "github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// readWS is a client built on another implementation.
func readWS(t *testing.T, stream []byte) []event {
	t.Helper()
	head, frames, ok := strings.Cut(string(stream), "\r\n\r\n")
	if !ok || !strings.HasPrefix(head, "HTTP/1.1 101 ") {
		t.Fatalf("response head %.100q", stream)
	}
	r := strings.NewReader(frames)
	var events []event
	for r.Len() > 0 {
		e := readFrame(t, r)
		if events = append(events, e); e.Kind == kindClose && r.Len() > 0 {
			t.Fatalf("%d bytes after the Close frame", r.Len())
		}
	}
	return events
}

func readFrame(t *testing.T, r io.Reader) event {
	t.Helper()
	h, err := gobwas.ReadHeader(r)
	if err != nil || !h.Fin || h.Rsv != 0 || h.Masked {
		t.Fatalf("header %+v: %v", h, err)
	}
	payload := make([]byte, h.Length)
	if _, err := io.ReadFull(r, payload); err != nil || !utf8.Valid(payload[min(len(payload), 2):]) {
		t.Fatalf("payload %.100q: %v", payload, err)
	}
	switch h.OpCode {
	case gobwas.OpPing:
		return event{Kind: kindPing}
	case gobwas.OpText:
		return event{Kind: kindObject, JSON: string(payload)}
	case gobwas.OpClose:
		code, reason := gobwas.ParseCloseFrameData(payload)
		return event{Kind: kindClose, JSON: fmt.Sprintf(`{"type":"close","code":%d,"reason":"%s"}`, code, reason)}
	}
	t.Fatalf("opcode %d", h.OpCode)
	return event{}
}

// readBody reads a chunked 200 response with net/http's parser, checks the
// headers that every such transport sends, and returns the body. Bytes after the
// last chunk fail the test.
func readBody(t *testing.T, stream []byte, contentType string) string {
	t.Helper()
	r := bufio.NewReader(bytes.NewReader(stream))
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatalf("response head: %v", err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("chunked body: %v", err)
	}
	if rest, _ := io.ReadAll(r); len(rest) > 0 {
		t.Fatalf("%d bytes after the last chunk: %.100q", len(rest), rest)
	}
	if resp.StatusCode != http.StatusOK || len(resp.TransferEncoding) != 1 || !resp.Close {
		t.Errorf("status %d, transfer encoding %v, close %v", resp.StatusCode, resp.TransferEncoding, resp.Close)
	}
	for key, want := range map[string]string{
		"Content-Type":                contentType,
		"Cache-Control":               "no-cache, no-transform",
		"X-Accel-Buffering":           "no",
		"Access-Control-Allow-Origin": "*",
	} {
		if got := resp.Header.Get(key); got != want {
			t.Errorf("%s: %q, want %q", key, got, want)
		}
	}
	return string(body)
}

// readLines is the client of a transport with one JSON object per line.
func readLines(t *testing.T, answer []byte) []event {
	t.Helper()
	body := readBody(t, answer, "application/x-ndjson")
	if body != "" && !strings.HasSuffix(body, "\n") {
		t.Fatalf("the last line has no end: %.100q", body[strings.LastIndexByte(body, '\n')+1:])
	}
	var events []event
	ended := false
	for line := range strings.Lines(body) {
		line = strings.TrimSuffix(line, "\n")
		kind := kindObject
		switch {
		case ended:
			t.Fatalf("line after the close line: %.100q", line)
		case line == `{"type":"ping"}`:
			kind, line = kindPing, ""
		case strings.HasPrefix(line, `{"type":"close"`):
			kind, ended = kindClose, true
		}
		events = append(events, event{Kind: kind, JSON: line})
	}
	if !ended {
		events = append(events, event{Kind: kindEnd})
	}
	return events
}

// readSSE parses an event stream as the HTML standard, section 9.2.6, has it.
func readSSE(t *testing.T, answer []byte) []event {
	t.Helper()
	body, ok := strings.CutPrefix(readBody(t, answer, "text/event-stream"), "retry: 1000\n\n")
	if !ok {
		t.Fatalf("stream begins %.40q, want the reconnection time", body)
	}
	if !strings.HasSuffix(body, "\n\n") {
		t.Fatalf("the last event is not ended: %q", body)
	}
	var list []event
	for _, block := range strings.Split(strings.TrimSuffix(body, "\n\n"), "\n\n") {
		list = append(list, readBlock(t, block))
	}
	if last := list[len(list)-1]; last.Kind != kindClose {
		t.Fatalf("stream ends with %v, want a close event", last)
	}
	return list
}

func readBlock(t *testing.T, block string) event {
	t.Helper()
	e := event{Kind: kindObject}
	for _, line := range strings.Split(block, "\n") {
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "":
			e.Kind = kindPing
		case "id":
			e.ID = value
		case "event":
			if e.Name = value; value == "error" {
				t.Fatalf("%q is a lost connection to an EventSource", block)
			}
			if value == "refused" {
				e.Name = wire.TypeError
			}
		case "data":
			if e.JSON != "" {
				t.Fatalf("two data lines in %q", block)
			}
			e.JSON = value
		default:
			t.Fatalf("field %q in %q", field, block)
		}
	}
	if e.Name == wire.TypeClose {
		return event{Kind: kindClose, JSON: e.JSON}
	}
	return e
}
