package wire

import "testing"

func BenchmarkParseRequest(b *testing.B) {
	head := []byte(get("/connect?user=ann", wsHeaders+"User-Agent: x\r\nOrigin: https://a.example\r\nSec-WebSocket-Protocol: push.v1\r\n"))
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := ParseRequest(head); err != nil {
			b.Fatal(err)
		}
	}
}
