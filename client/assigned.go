package client

import (
	"maps"
	"net/url"
	"slices"
)

// The client also resumes broadcasts, and the groups that a token or a back end has assigned to the connection.

// notePosition keeps the position in a frame for which no subscription does. The caller holds c.mu.
func (c *Client) notePosition(f *frame) {
	switch {
	case f.GPos != "" && c.groups[f.Group] == nil:
		c.positions[f.Group] = f.GPos
	case f.GPos != "" || f.Type == "position" || f.Type == "gap" && f.Group != "":
		delete(c.positions, f.Group)
	}
}

// otherPositions returns the values of a new request's gpos parameters, as far as they fit beside its subscriptions.
func (c *Client) otherPositions(subscriptions []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	values := []string{"@" + c.positions[""]}
	left := resumeBytesMax - len(url.Values{"subscribe": subscriptions}.Encode())
	for _, name := range slices.Sorted(maps.Keys(c.positions)) {
		value := name + "@" + c.positions[name]
		left -= len("&gpos=") + len(url.QueryEscape(value))
		if name != "" && left >= 0 {
			values = append(values, value)
		}
	}
	return values
}
