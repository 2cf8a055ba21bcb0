package publish

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
)

type nowhere struct{}

func (nowhere) RoundTrip(*http.Request) (*http.Response, error) { return nil, errors.New("no network") }

func TestWaitsAndGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New([]string{"http://nowhere"}, Options{Transport: nowhere{}})
		codes := map[string]int{}
		done := func(_ Result, err error) { codes[err.(*Error).Code]++ }
		for range unansweredMax {
			p.Queue(t.Context(), Message{User: "ann"}, done)
		}
		ctx, stop := context.WithCancel(t.Context())
		stop()
		if err := p.Queue(ctx, Message{User: "ann"}, done); err != context.Canceled {
			t.Errorf("one too many: %v", err)
		}
		p.Flush(t.Context())
		if codes["unreachable"] != unansweredMax {
			t.Errorf("told %v", codes)
		}
	})
}
