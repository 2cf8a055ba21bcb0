package store

import (
	"strings"
	"testing"
)

func BenchmarkAppendTail(b *testing.B) {
	m := Message{Group: true, Seq: 1777888800199871, Time: 1777888800199, Data: []byte(`"id":"m1","group":"room:7","data":"` + strings.Repeat("x", 100) + `"}`)}
	var tail []byte
	for b.Loop() {
		tail = m.AppendTail(tail[:0])
	}
}
