package publish

import (
	"cmp"
	"context"
	"net/http"

	"github.com/pushfleet/pushfleet/pushd/control/access"
	"github.com/pushfleet/pushfleet/pushd/observe/traffic"
)

// jobToken stands for the token of a job in the history.
const jobToken = "(job)"

// tokenName is the name under which a caller's traffic is counted.
func tokenName(g *access.Grant) string {
	if g == nil || g.Name == "" {
		return traffic.NoToken
	}
	return g.Name
}

// countRefusal counts a call that has been answered, if the answer was a refusal.
func countRefusal(ctx context.Context, w http.ResponseWriter) {
	if code := w.Header()[access.CodeHeader]; len(code) > 0 {
		traffic.From(ctx).Refused(tokenName(access.From(ctx)), code[0])
	}
}

// measure counts a message to a user or a group for the rankings of users and applications.
func (b *batch) measure(user, group []byte) {
	if b.meter == nil {
		return
	}
	n := b.sampler.Weight(b.at)
	if n == 0 {
		return
	}
	app := ""
	if a := cmp.Or(b.p.Apps.Of(view(user)), b.p.Apps.Of(view(group))); a != nil {
		app = a.Name
	}
	b.meter.Sent(user, app, n)
}

// weight is how many messages m counts as: one for each user, or one for a group or a broadcast.
func (m *Send) weight() int { return max(1, len(m.Users)) }
