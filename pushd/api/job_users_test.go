package api

import (
	"slices"
	"strings"
	"testing"
)

func TestListOfUsersComesInParts(t *testing.T) {
	f := func(list string, want ...int) {
		t.Helper()
		var sizes []int
		for part, err := range partsOf(userList(list)) {
			if sizes = append(sizes, len(part)); err != nil {
				sizes[len(sizes)-1] = -1
			}
		}
		if !slices.Equal(sizes, want) {
			t.Errorf("%.30s: parts of %v, want %v", list, sizes, want)
		}
	}
	f(`[]`, 0)
	f(`"ann"`, -1)
	f(`["ann",7]`, -1)
	f(`[`+strings.Repeat(`"a",`, usersPerPart-1)+`"b"]`, usersPerPart)
	f(`[`+strings.Repeat(`"a",`, usersPerPart)+`"b"]`, usersPerPart, 1)
}
