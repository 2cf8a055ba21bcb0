package keyed

import "testing"

// The vector is that of the paper's appendix A.
func TestSum(t *testing.T) {
	text := make([]byte, 15)
	for i := range text {
		text[i] = byte(i)
	}
	k := Key{0x0706050403020100, 0x0f0e0d0c0b0a0908}
	if got, want := k.Sum(text), uint64(0xa129ca6149be45e5); got != want {
		t.Errorf("Sum = %#x, want %#x", got, want)
	}
	if New() == New() {
		t.Error("two keys are the same")
	}
}

func BenchmarkSum(b *testing.B) {
	k, text := New(), []byte("u-88121 and the id of a message")
	for b.Loop() {
		k.Sum(text)
	}
}
