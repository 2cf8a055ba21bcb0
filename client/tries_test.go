package client

import (
	"context"
	"net/http"
	"net/url"
	"testing"
)

func TestDeliveriesWithoutAHandlerAreNotCounted(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var query url.Values
	record := func(r *http.Request) (*url.URL, error) {
		query = r.URL.Query()
		stop()
		return nil, context.Canceled // nothing is dialed
	}
	_ = New("http://127.0.0.1/connect", Options{Transport: &http.Transport{Proxy: record}}).Run(ctx)
	if query.Get("tries") != "0" {
		t.Errorf("the query is %v, want tries=0", query)
	}
}

func TestResumeAfterASteadyConnectionResetsTheBackoff(t *testing.T) {
	c := New("http://127.0.0.1/connect", Options{})
	c.tries = 6
	c.judge(2*steady, errResume)
	if c.tries != 0 {
		t.Errorf("%d failed attempts still count", c.tries)
	}
}
