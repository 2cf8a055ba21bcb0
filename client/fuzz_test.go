package client

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func FuzzSubjectOf(f *testing.F) {
	f.Add("e30.eyJzdWIiOiJhbm4ifQ.x")
	f.Fuzz(func(t *testing.T, text string) {
		if got := subjectOf(text); got != "" && !json.Valid([]byte(got)) {
			t.Errorf("the subject %q is not JSON", got)
		}
		want, _ := json.Marshal(text)
		token := "e30." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"sub":%s}`, want)) + ".x"
		if got := subjectOf(token); got != string(want) {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func FuzzPosition(f *testing.F) {
	f.Add("e-1-2-3")
	f.Add("e-1")
	f.Fuzz(func(t *testing.T, pos string) {
		group, stored, _ := strings.Cut(joinPosition("0f", pos), "~")
		if group != "0f" || coversStore(pos) && stored != pos {
			t.Errorf("split into %q and %q", group, stored)
		}
		if groupsSeq(pos) != 0 && !coversStore(pos) {
			t.Error("a position without a stored part has a sequence number")
		}
	})
}
