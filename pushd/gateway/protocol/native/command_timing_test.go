package native

import "testing"

func BenchmarkParseCommand(b *testing.B) {
	for _, in := range []string{`{"type":"ack","seq":123456}`, `{"type":"bind","group":"room-17","ref":1}`} {
		b.Run(in[9:12], func(b *testing.B) {
			msg := []byte(in)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := ParseCommand(msg); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
