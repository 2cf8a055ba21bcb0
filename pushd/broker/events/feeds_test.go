package events

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCountersContinueWhenABackEndReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFeed(t, &backEnd{}, "").Config
		s, targets := NewFeeds(c), map[string]Target{"shop": c.Target}
		defer s.Close(t.Context(), t.TempDir())
		s.Start()
		s.Replace(targets)
		time.Sleep(time.Second)
		before := s.Figures("shop").Sent
		s.Replace(nil)
		s.Replace(targets)
		time.Sleep(time.Second)
		if after := s.Figures("shop").Sent; before == 0 || after <= before {
			t.Errorf("%d events were sent, and %d after the return", before, after)
		}
	})
}
