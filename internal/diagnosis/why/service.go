package why

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// This file reads the connection's measure of service, which says whether the client is served. The other evidence
// only explains it.

// age returns how late the client gets its messages, in seconds, or 0 if they are on time.
func (f *facts) age() float64 {
	age := f.w.WaitSeconds
	if f.w.Delivered == 0 && f.w.Conn.Service != nil { // the watch was too short for this connection's traffic
		age = max(age, f.w.Conn.Wait.Seconds)
	}
	if age < pushdapi.Timely.Seconds() {
		return 0
	}
	return age
}

// isLate is 1 if messages arrive late.
func (f *facts) isLate() float64 { return min(1, f.age()) }

// ageSentence begins the verdict on a connection whose messages arrive late.
func (f *facts) ageSentence() string {
	if f.age() == 0 {
		return ""
	}
	return fmt.Sprintf("Messages arrive %s late. ", units.Seconds(math.Round(10*f.age())/10))
}

func (f *facts) isSilent() bool { return f.w.Conn.SilentSeconds > 0 }

// silenceSentence begins the verdict on a client that has stopped answering.
func (f *facts) silenceSentence() string {
	c := &f.w.Conn
	if !f.isSilent() {
		return ""
	}
	text := fmt.Sprintf("The device has been silent for %s. It may be asleep, stalled or without a network. ", units.Seconds(math.Ceil(c.SilentSeconds)))
	if c.Queued > 0 {
		text += fmt.Sprintf("Its queue holds %s. ", units.Plural(c.Queued, "message"))
	}
	return text + fmt.Sprintf("Unless it answers, the node closes the connection in about %s. ", units.Seconds(math.Ceil(c.TimeoutSeconds)))
}

// harm returns the first way of a kind in which the connection is not served, or nil.
func (f *facts) harm(kind string) *pushdapi.Harm {
	harms := f.w.Conn.Harms
	if i := slices.IndexFunc(harms, func(h pushdapi.Harm) bool { return h.Kind == kind }); i >= 0 {
		return &harms[i]
	}
	return nil
}

// delayedBy is 1 if the messages arrive late, and have waited at that place.
func (f *facts) delayedBy(reason string) float64 {
	if h := f.harm(pushdapi.RequestDelay); h != nil && h.Reason == reason {
		return f.isLate()
	}
	return 0
}

// losses describes the subscriptions that the connection lacks, and the messages that it has lost before the watch.
// kind is what the verdict is if nothing else holds the connection back.
func (f *facts) losses() (kind Kind, cause, text string) {
	var sentences []string
	for _, h := range f.w.Conn.Harms {
		ago := units.Seconds(max(1, math.Round(h.Seconds)))
		switch {
		case h.Kind == pushdapi.RequestSubscribe:
			kind, cause = Refused, h.Reason
			sentences = append(sentences, refusalSentence(h, ago))
			continue
		case h.Kind == pushdapi.RequestResume:
			sentences = append(sentences, fmt.Sprintf("The client missed messages %s ago, and was sent a gap: %s.", ago, cmp.Or(gapCauses()[h.Reason], h.Reason)))
		case h.Reason == pushdapi.DelayRepeated:
			sentences = append(sentences, "The client keeps returning with the same position, so the messages written to it do not arrive: a proxy may buffer them.")
		case h.Kind == pushdapi.RequestDeliver && f.drops == 0:
			sentences = append(sentences, fmt.Sprintf("Its queue began to drop messages %s ago, with the reason %q.", ago, h.Reason))
		case h.Kind == pushdapi.RequestUnacked && f.age() == 0:
			kind, cause = cmp.Or(kind, Client), cmp.Or(cause, Unacked)
			sentences = append(sentences, fmt.Sprintf("The client has not acknowledged a stored message for %s, so it gets that message again at each connect.", ago))
		default:
			continue
		}
		if kind == "" {
			kind, cause = Lost, h.Reason
		}
	}
	return kind, cause, strings.Join(sentences, " ")
}

// beyondSocket describes a harm that watching the connection cannot show, because it happens in the application or has
// happened before the watch. text is empty without one.
func (f *facts) beyondSocket() (kind Kind, cause, text string) {
	reconnect := f.harm(pushdapi.RequestReconnect)
	switch {
	case f.harm(pushdapi.RequestUnhandled) != nil:
		return Client, Handler, "The application's handler is slow: it has not finished a message within 3 s of its arrival."
	case f.harm(pushdapi.ReportedHandler) != nil:
		return Client, Handler, "The client reports that the application's handler fails."
	case reconnect != nil && reconnect.Reason == pushdapi.ReconnectNewClient:
		return Client, Reconnects, "The page keeps creating new clients, and each skips the messages since the previous one."
	case reconnect != nil:
		return Network, Reconnects, "Messages have waited while the client was trying to connect."
	case f.delayedBy(pushdapi.DelayTransit) > 0:
		return Fleet, f.delay().Stage, "They are already late when they reach this node: a late back end, a link or the store delays them."
	}
	return "", "", ""
}

// handledSentence ends the verdict on a connection whose client sends receipts.
func (f *facts) handledSentence() string {
	s := f.w.Conn.Service
	if s == nil || s.Handled.S100 == 0 {
		return ""
	}
	return fmt.Sprintf(" From publish to handled, its latest messages took %s over 1 s, %s over 10 s and %s over 100 s.",
		units.Seconds(s.Handled.S1), units.Seconds(s.Handled.S10), units.Seconds(s.Handled.S100))
}

func refusalSentence(h pushdapi.Harm, ago string) string {
	group := "a group"
	if h.Group != "" {
		group = fmt.Sprintf("the group %q", h.Group)
	}
	causes := map[string]string{"forbidden": "its token does not allow it", "group": "a limit keeps it out; see the knobs conn.groups_max and groups.max",
		"signature": "the back end's signature is wrong", "keys": "the node lacked the keys for its subscription token"}
	return fmt.Sprintf("The client gets no messages of %s, which it was refused %s ago: %s.", group, ago, cmp.Or(causes[h.Reason], h.Reason))
}

func gapCauses() map[string]string {
	return map[string]string{"replay": "its replay buffer had overflowed", "replay.ttl": "the knob replay.ttl is too short to cover a reconnect",
		"group_log": "the replay log of a group lacked them", "retention": "the store no longer had them", "fleet": "they may have been lost between the nodes"}
}
