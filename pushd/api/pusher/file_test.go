//go:build integration

package pusher_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

func TestDamagedFileIsReported(t *testing.T) {
	t.Parallel()
	r := start(t, shop, nil)
	r.write("[shop")
	r.Eventually("the node reports the file", func(s *pushdapi.Stats) bool { return health.Has(s, pushdapi.ProblemFileRefused) })
	r.trigger("news", "event", "the old applications work")
	r.write(shop)
	r.Eventually("the problem ends", func(s *pushdapi.Stats) bool { return !health.Has(s, pushdapi.ProblemFileRefused) })
}
