package follow

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/agent"
	"github.com/pushfleet/pushfleet/internal/impact"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// harms returns the incidents among the node's own users, which a rollout watches.
func (c *Config) harms() (all []agent.Harm) {
	if c.Stats == nil || c.Stats() == nil {
		return nil
	}
	for _, i := range impact.OfNode(c.Stats()) {
		message := fmt.Sprintf("%s: %.400s", i.Message, i.Evidence)
		if i.App != "" {
			message = i.App + ": " + message
		}
		all = append(all, agent.Harm{Name: i.App + " " + i.Code, Share: i.Share, Critical: i.Severity == pushdapi.SeverityCritical, Message: message})
	}
	return all
}
