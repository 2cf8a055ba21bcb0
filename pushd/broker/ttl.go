package broker

import (
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// checkLongTTL refuses a ttl that is longer than the time for which one of the message's targets keeps it.
func (p *Broker) checkLongTTL(m *message.Message) error {
	groups := m.Groups
	if len(groups) == 0 {
		groups = []message.Text{m.Group} // users have the policy of the empty name
	}
	for i := range groups {
		limit := message.QueueTTLMax
		switch policy := p.Router.PolicyOf(groups[i].View()); {
		case stores(m):
			limit = max(limit, policy.AgeMax)
		case m.Retain:
			limit = max(limit, policy.RetainTTL)
		}
		if m.TTL > limit {
			return message.BadField("ttl is %s, but the limit for this message is %s: shorten it; only a stored message or a last value can have more than 7 days, up to its retention",
				quantity.FormatDuration(m.TTL), quantity.FormatDuration(limit))
		}
	}
	return nil
}
