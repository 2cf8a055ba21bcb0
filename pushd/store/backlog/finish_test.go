package backlog

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// An answer for groups must not pass a message that it may lack.
func TestGroupAnswerEndsWhereItIsComplete(t *testing.T) {
	f := func(want int, parts ...*part) {
		t.Helper()
		q := &request{Ask: store.Ask{All: []string{"a", "b"}}, parts: parts, upto: 10, got: &store.Batch{}}
		q.merge()
		if len(q.got.Messages) != want {
			t.Errorf("answer %+v, want %d messages", q.got, want)
		}
	}
	f(1, &part{messages: []store.Message{{Seq: 5}, {Seq: 12}}, last: 12})                         // the node lags
	f(1, &part{messages: []store.Message{{Seq: 3}, {Seq: 7}}, last: 7}, &part{lags: true, at: 4}) // a replica lags
}
