package store

import (
	"strings"
	"testing"
)

func TestMayFound(t *testing.T) {
	list := []string{"a:1", "b:1", "c:1"}
	at := func(id, addr string, founders ...string) reply {
		return reply{ID: id, Address: addr, Founders: founders}
	}
	f := func(expect int, want string, answers ...reply) {
		t.Helper()
		err := mayFound(list, expect, answers)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	a, b, c := at("k1", "a:1", list...), at("k2", "b:1", list...), at("k3", "c:1", list...)
	f(3, "", a, b, c)
	f(3, "2 of 3", a, b)
	f(2, "expecting 2", a, b, c)
	f(5, "expecting 5", a, b, c)
	f(3, "own id", a, b, at("k1", "c:1", list...))
	f(3, "same list", a, b, at("k3", "c:1", "c:1", "d:1"))
	f(3, "same list", a, b, at("k3", "c:1"))
	f(3, "advertises the address", a, at("k2", "other:1", list...), c)
}
