package keeperapi

import (
	"context"
	"net/url"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

// Timeline returns the events of the keeper that responds, at most maxAge old.
func (c *Client) Timeline(ctx context.Context, maxAge time.Duration) (timeline.History, error) {
	return read[timeline.History](ctx, c, "/v1/timeline", url.Values{"max_age": {timeline.FormatMaxAge(maxAge)}})
}
