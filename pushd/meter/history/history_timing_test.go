package history

import (
	"fmt"
	"testing"
)

// BenchmarkFind searches a full log of the default size.
func BenchmarkFind(b *testing.B) {
	r := newRig(b)
	r.Resize(16 << 20)
	for i := range 500_000 {
		r.add(Entry{Kind: Written, Flags: escaped, Ref: 1 << 30}, fmt.Sprint("user-", i%100_000), fmt.Sprint("order-", i))
	}
	for b.Loop() {
		r.find(query{ID: "order-499999"})
	}
}
