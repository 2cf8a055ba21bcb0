package output

import (
	"time"
)

const (
	HoldBytes       = holdBytes
	ReleasesPerTurn = releasesPerTurn
)

func (o *Writer) Held() int { return o.held.Len() }

// AgeHeld makes all postponed writes due.
func (o *Writer) AgeHeld() {
	for range o.held.Len() {
		w := o.held.Pop()
		w.since -= int64(time.Second)
		o.held.Push(w)
	}
}
