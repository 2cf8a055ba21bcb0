package router

import (
	"fmt"
	"slices"
	"testing"
)

// The clients that poll are between two requests when the list begins, and back before it ends.
func TestRollNamesEveryUserOnce(t *testing.T) {
	const polling, steady = 3 * rollMax / 2, 10
	b := newBench(t, 2*polling)
	defer b.close()
	var want []string
	for i := range uint32(polling + steady) {
		user := fmt.Sprint("u", i)
		want = append(want, user)
		switch {
		case i < polling:
			b.Drop(h(1+i), b.login(t, user, 1+i, &Resume{}))
		case i%2 == 0:
			b.login(t, user, 1+i, &Resume{})
		default:
			b.login(t, user, 1+i, nil)
		}
	}
	got, cursor := b.Roll("", 0)
	for i := range uint32(polling) {
		b.login(t, want[i], 1+i, &Resume{})
	}
	for cursor != 0 {
		var page []string
		page, cursor = b.Roll("", cursor)
		got = append(got, page...)
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("the list has %d names, want each of the %d users once", len(got), len(want))
	}
}
