package link

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A second process with the node's name must not displace the first for good.
func TestLinkRecoversFromANamesake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(&wire{}, &wire{})
		await(t, "up", func() bool { return a.Stats().Up })
		clone := newSide(&wire{to: a.Link}, 1<<20)
		clone.Start()
		time.Sleep(time.Second)
		clone.close(t)
		time.Sleep(15 * time.Second)
		if a.Put(number(1, 8)) != nil || b.Put(number(2, 8)) != nil {
			t.Error("the link is still down")
		}
		time.Sleep(time.Second)
		atA, _, _ := a.told()
		atB, _, _ := b.told()
		if !slices.Equal(atA, []uint64{2}) || !slices.Equal(atB, []uint64{1}) {
			t.Errorf("the sides got %v and %v", atA, atB)
		}
		a.close(t, b)
	})
}
