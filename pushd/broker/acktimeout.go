package broker

import "github.com/pushfleet/pushfleet/pushd/message"

// checkAckTimeout refuses a message whose event unacked could never be sent.
func (p *Broker) checkAckTimeout(m *message.Message) error {
	users := m.Users
	if len(users) == 0 {
		users = []message.Text{m.User}
	}
	for i := range users {
		if p.HasWebhook == nil || !p.HasWebhook(users[i].View()) {
			return message.BadField("ack_timeout needs a webhook for user %q: set --events-url, or the URL of the user's application", users[i].Val)
		}
	}
	return nil
}
