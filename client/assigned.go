package client

import (
	"maps"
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

// otherPositions returns the values of a new request's gpos parameters. The caller holds c.mu.
func (c *Client) otherPositions() []string {
	values := []string{"@" + c.positions[""]}
	for _, name := range slices.Sorted(maps.Keys(c.positions)) {
		if name != "" && len(values) < requestGroupsMax {
			values = append(values, name+"@"+c.positions[name])
		}
	}
	return values
}
