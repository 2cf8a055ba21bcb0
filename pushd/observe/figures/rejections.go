package figures

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// counterRate derives the rates of a counter from successive samples.
type counterRate struct {
	rate decay.Rate
	last uint64
}

func (c *counterRate) update(now uint32, count uint64) pushdapi.Windows {
	if count > c.last { // less while a loop is silent
		c.rate.Spread(now, count-c.last)
		c.last = count
	}
	return stats.Windows(c.rate.Read(now))
}

// rejections show that a change of certificates, token keys or webhooks has gone wrong. They are for
// guards only: /metrics has the counters from which they are derived.
func rejections() []Figure {
	all := slices.Concat(
		rates("tls.rejected", "", "TLS handshakes per second that failed because of a certificate or the algorithms.", func(s *Sample) pushdapi.Windows { return s.tlsRejected }),
		rates("auth.rejected", "", "Clients per second that were refused because of their token or certificate.", func(s *Sample) pushdapi.Windows { return s.authRejected }),
		live(level("webhooks.failing", "", "", "Back ends, including those of applications, that did not accept their last request.", func(s *Sample) int {
			n := one(s.Events != nil && s.Events.Failing != "")
			for _, a := range s.Apps {
				n += one(a.Events != nil && a.Events.Failing != "")
			}
			return n
		})))
	for i := range all {
		all[i].Metric = ""
	}
	return all
}
