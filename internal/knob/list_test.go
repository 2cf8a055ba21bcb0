package knob

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestList(t *testing.T) {
	r := NewRegistry()
	h := NewList(r, Spec{Name: "a.list"}, "N", strconv.Atoi)
	f := func(text, printed string, want ...int) {
		t.Helper()
		_, err := r.Set("a.list", text, "test", "")
		s, _ := r.Get("a.list")
		if (err != nil) != (printed == "") || !slices.Equal(h.Get(), want) || s.Default != "none" {
			t.Errorf("%q: %v, %v", text, h.Get(), err)
		}
		if far, _ := Canonical(s, text); err == nil && (s.Value != printed || far != printed) {
			t.Errorf("%q is printed as %q, by a keeper as %q", text, s.Value, far)
		}
	}
	f("None", "none")
	f("1, 2\r\n3,", "1,2,3", 1, 2, 3)
	f("1,2,3", "1,2,3", 1, 2, 3)
	f("4,x", "", 1, 2, 3)
	f(" ", "", 1, 2, 3)
	f(strings.Repeat("1,", 600), "", 1, 2, 3)
	f("none", "none")
	if r.Revision() != 2 {
		t.Errorf("%d changes, want 2", r.Revision())
	}
}
