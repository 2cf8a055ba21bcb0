package keeperapi

import (
	"context"
)

// FleetExport has all that new keepers need to continue a fleet, including private keys.
type FleetExport struct {
	Backup       Backup        `json:"backup"`
	Settings     FleetSettings `json:"settings"`
	CA           CA            `json:"ca"`
	Documents    []Document    `json:"documents"`
	NodeSettings string        `json:"node_settings"` // the item "settings"
	Tokens       []Token       `json:"tokens"`
	Hosts        []FormerHost  `json:"hosts,omitempty"`
	// Gateways says that the fleet has gateways or a join token for them. A restore brings back neither.
	Gateways bool `json:"gateways,omitempty"`
}

// Export reads a keeper's own copy of the state. Only its Unix socket serves this call.
func (c *Client) Export(ctx context.Context) (*FleetExport, error) {
	return read[*FleetExport](ctx, c, "/v1/export", nil)
}
