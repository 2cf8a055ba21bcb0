package pushdapi

import (
	"context"
	"net/url"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

// Timeline returns the node's events that are at most maxAge old.
func (c *Client) Timeline(ctx context.Context, maxAge time.Duration) (h timeline.History, err error) {
	err = c.get(ctx, "/v1/timeline", url.Values{"max_age": {timeline.FormatMaxAge(maxAge)}}, &h)
	return h, err
}
