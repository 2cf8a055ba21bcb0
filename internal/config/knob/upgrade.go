package knob

// UpgradeName returns today's name of a knob in a configuration or an export that was written for release 0.9.0 or
// earlier. It returns "" for a knob that is gone, and whose value had no effect.
func UpgradeName(name string) string {
	switch name {
	case "loop.queue_items_max":
		return "inbox.items_max"
	case "publish.queue_wait":
		return "publish.inbox_wait"
	case "fleet.names_max", "queue.stored.policy":
		return ""
	}
	return name
}
