package drive

import (
	"fmt"
	"testing"
)

func TestRestingIsBounded(t *testing.T) {
	r := resting{of: map[string]int32{}}
	for i := range int32(10_000) {
		if freed := r.put(fmt.Sprint("u", i%10), i); freed != i-10 && i >= 10 {
			t.Fatalf("freed %d instead of %d", freed, i-10)
		}
	}
	if len(r.order) > 100 || len(r.of) != 10 {
		t.Errorf("%d in order, %d kept", len(r.order), len(r.of))
	}
	if n, ok := r.take("u3"); n != 9993 || !ok {
		t.Errorf("took %d, %v", n, ok)
	}
	for i := range int32(9) {
		want := 9990 + i
		if i >= 3 {
			want++
		}
		if n, ok := r.oldest(); n != want || !ok {
			t.Errorf("oldest is %d, %v, want %d", n, ok, want)
		}
	}
	if _, ok := r.oldest(); ok {
		t.Error("one is left")
	}
}
