package api

import (
	"net/http"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/message"
)

func TestOnlyFinalRefusalsNameTheirUsers(t *testing.T) {
	f := func(refusal error, want ...string) {
		t.Helper()
		r := newRig(t)
		var got [][]string
		r.api.OnRefusal = func(_, _ string, users []string) { got = append(got, users) }
		var m message.Message
		if err := message.Parse([]byte(`{"users":["ann","bob"],"data":1}`), &m); err != nil {
			t.Fatal(err)
		}
		r.api.reportRefusal(nil, &m, refusal)
		if len(got) != 1 || !slices.Equal(got[0], want) {
			t.Errorf("%v: got %q, want one report of %q", refusal, got, want)
		}
	}
	f(&message.Error{Code: "oversize"}, "ann", "bob")
	f(&pushdapi.Error{Status: http.StatusTooManyRequests, Code: "app_rate"})
}
