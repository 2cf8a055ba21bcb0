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
	f(`["1", "2", "3"]`, "1,2,3", 1, 2, 3)
	f(`["4 5"]`, "", 1, 2, 3)
	f("4,x", "", 1, 2, 3)
	f(" ", "", 1, 2, 3)
	f(strings.Repeat("1,", 600), "", 1, 2, 3)
	f("[]", "none")
	f("none", "none")
	if r.Revision() != 2 {
		t.Errorf("%d changes, want 2", r.Revision())
	}
}

func TestProposedListHasNoCommentOrOtherKnob(t *testing.T) {
	r := NewRegistry()
	NewList(r, Spec{Name: "groups.public"}, "GROUP", func(s string) (string, error) { return s, nil })
	r.Bool(Spec{Name: "groups.open"}, true)
	f := func(text string, accepted bool) {
		t.Helper()
		set := map[string]string{"groups.public": text}
		if _, err := r.Apply(Txn{Set: set, Proposed: true}); (err == nil) != accepted {
			t.Errorf("%q: got %v, want accepted = %v", text, err, accepted)
		}
		if _, err := r.Apply(Txn{Set: set}); err != nil {
			t.Errorf("%q as a stored value: %v", text, err)
		}
	}
	f("news,#general,tenant.id=7,groups.open", true)
	f("#a, #b", true)
	f("news, #random", true)
	f("news # not staff", false)
	f("#general #random", true)
	f("news #not staff", false)
	f("news: *", false)
	f("news ; not staff", false)
	f("news -- not staff", false)
	f("::ffff:10.0.0.0/104", true)
	f("::1, ::ffff:10.0.0.0/8", false)
	f("news# not staff", false)
	f("news // was news,secret", false)
	f("news,//,secret", false)
	f("news,groups.open=off", false)
	f("news groups.opn = off", false)
	f("news;groups.open=off", false)
}
