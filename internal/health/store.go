package health

import (
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

// storeNotReady covers nodes of release 0.2.0, which do not report store_unavailable themselves.
func storeNotReady(s, before *pushdapi.Stats) string {
	return when(before == nil && s.Inbox != nil && !s.Inbox.Ready, "stored messages are refused: the store does not answer")
}

func storeFull(s, before *pushdapi.Stats) string {
	if s.Inbox == nil || before == nil || before.Inbox == nil {
		return ""
	}
	r := rate(s.Inbox.DroppedBy[pushdapi.InboxDisk], before.Inbox.DroppedBy[pushdapi.InboxDisk], s, before)
	return when(r > 0, "the store has reached inbox.bytes_max and deletes unacknowledged messages (%s)", units.Rate(r))
}

func storeRefusing(s, before *pushdapi.Stats) string {
	if s.Inbox == nil || !s.Inbox.Ready || before == nil || before.Inbox == nil {
		return ""
	}
	r := rate(s.Inbox.Refused, before.Inbox.Refused, s, before)
	return when(r > 0, "the store refused some messages, or did not confirm them in time (%s)", units.Rate(r))
}
