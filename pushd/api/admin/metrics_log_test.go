package admin

import (
	"context"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestLostLogLinesAreExported(t *testing.T) {
	b := newBench(t)
	b.node.stats = func(context.Context) (pushdapi.Stats, error) {
		return pushdapi.Stats{Process: pushdapi.Process{LogLinesLost: 7}}, nil
	}
	_, x := scrapeText(t, b)
	if v, ok := x.Value("pushd_log_lines_lost_total"); !ok || v != 7 {
		t.Errorf("%v, %v", v, ok)
	}
}
