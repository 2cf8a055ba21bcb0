package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Message renders what happened to a message.
func Message(r *MessageReport, now time.Time, wide bool, st Style) []string {
	if len(r.Events) == 0 {
		text := ". It was not published, was refused (pushctl top refusals), or is older than a node's history."
		if r.User != "" {
			text = " to user " + Safe(r.User) + ". Run the command without --user to search all receivers. The message may also be older than a node's history."
		}
		return append(Wrap("No node has a record of message "+Safe(r.ID)+text, "", Columns), r.notes(now)...)
	}
	oneReceiver := !slices.ContainsFunc(r.Outcomes, func(o Outcome) bool { return o.User != r.Outcomes[0].User || o.Group != r.Outcomes[0].Group })
	lines := eventLines(r.Events, now, wide, st, func(e *pushdapi.HistoryEvent) string {
		if oneReceiver && (e.User == "" || e.User == r.Outcomes[0].User) {
			return ""
		}
		return cmp.Or(e.User, e.Group)
	})
	lines = append(lines, "")
	for i := range r.Outcomes {
		lines = append(lines, Wrap(r.Outcomes[i].sentence(r.Trail), "  ", Columns)...)
	}
	if r.UserUnknown() {
		lines = append(lines, Wrap("To "+Safe(r.User)+": unknown. No drop is on record for this user, but the history does not list the receivers of a group message or broadcast.", "  ", Columns)...)
		lines = append(lines, Next("connections and groups: pushctl user "+Safe(pushdapi.Quote(r.User))+" --since 1h")...)
	}
	lines = append(lines, r.notes(now)...)
	if len(r.LateNodes) > 0 {
		lines = append(lines, Wrap("NOT SEEN: "+Safe(strings.Join(r.LateNodes, ", "))+": the history starts after the message was sent, because of a restart or eviction.", "  ", Columns)...)
	}
	return lines
}

// userHistory renders the events of a user.
func userHistory(t *Trail, now time.Time, wide bool, st Style) []string {
	lines := []string{"No events in this period."}
	if len(t.Events) > 0 {
		lines = eventLines(t.Events, now, wide, st, func(e *pushdapi.HistoryEvent) string { return e.ID })
	}
	return append(lines, t.notes(now)...)
}

// eventLines gives each event a line, with a column for the subject if any event has one.
func eventLines(events []pushdapi.HistoryEvent, now time.Time, wide bool, st Style, subject func(*pushdapi.HistoryEvent) string) (lines []string) {
	const textMin = 20
	nodeWidth, subjectWidth := 0, 0
	for i := range events {
		nodeWidth, subjectWidth = max(nodeWidth, Width(Safe(events[i].Node))), max(subjectWidth, Width(Safe(subject(&events[i]))))
	}
	day := now.Local().Format(time.DateOnly)
	for i := range events {
		e := &events[i]
		if d := e.At.Local().Format(time.DateOnly); d != day {
			day, lines = d, append(lines, d)
		}
		head := e.At.Local().Format("15:04:05.000") + "  " + Pad(Safe(e.Node), nodeWidth, false) + "  "
		if subjectWidth > 0 {
			head += Pad(or(Safe(subject(e))), subjectWidth, false) + "  "
		}
		text, mark := describe(e)
		parts := []string{text}
		if !wide {
			parts = Wrap(text, "", max(textMin, st.Columns(false)-Width(head)))
		}
		for _, part := range parts {
			lines, head = append(lines, head+st.Apply(mark, part)), strings.Repeat(" ", Width(head))
		}
	}
	return lines
}

func receiver(user, group string) string {
	switch {
	case group != "":
		return "group " + Safe(group)
	case user != "":
		return Safe(user)
	}
	return "everybody"
}

func describe(e *pushdapi.HistoryEvent) (string, Mark) {
	conn, reason := Safe(e.Conn), Safe(e.Reason)
	switch e.Event {
	case pushdapi.EventPublished:
		by := " with token " + Safe(e.Token)
		switch e.Token {
		case "":
			by = ""
		case "(none)":
			by = " by a local caller"
		case "(job)":
			by = " by a job"
		}
		if e.User == "" {
			by = " to " + receiver("", e.Group) + by
		}
		return "published" + by + ", class " + Safe(e.Class), Plain
	case pushdapi.EventForwarded:
		return "forwarded to other nodes for routing", Plain
	case pushdapi.EventStored:
		return fmt.Sprintf("stored as seq %d", e.Seq), Plain
	case pushdapi.EventQueued:
		if e.Count > 0 {
			return "queued for " + units.Plural(e.Count, "connection"), Plain
		}
		return "queued", Plain
	case pushdapi.EventKept:
		return "no connection; kept in the replay buffer", Warn
	case pushdapi.EventAbsent:
		return "NOT DELIVERED: no receiver was connected", Warn
	case pushdapi.EventWritten:
		return "written to connection " + conn, Good
	case pushdapi.EventAcked:
		return fmt.Sprintf("acknowledged up to seq %d", e.Seq), Good
	case pushdapi.EventPending:
		return "no outcome before the publisher's timeout", Warn
	case pushdapi.EventMaybeDropped:
		return "MAYBE DROPPED " + reason + ": some messages of the same call or stream were lost between nodes", Warn
	case pushdapi.EventParked:
		return "PARKED: sent inbox.tries_max times without an acknowledgement", Bad
	case pushdapi.EventClosed:
		return fmt.Sprintf("connection %s closed (%s) after %s", conn, reason, units.Seconds(e.AgeSeconds)), Plain
	case pushdapi.EventDropped:
		text := "DROPPED " + reason
		if e.Conn != "" {
			text += " on connection " + conn
		} else if e.Count > 0 {
			text += " on " + units.Plural(e.Count, "more connection")
		}
		if e.Group != "" && e.User != "" {
			text += " (" + receiver("", e.Group) + ")"
		}
		return text + dropCause(e.Reason), Bad
	}
	return Safe(e.Event), Plain // of a later release
}

func dropCause(reason string) string {
	r, _ := push.ParseDropReason(reason) // an unknown reason stands alone
	return [push.DropReasonCount]string{
		push.DropOverflow:    ": the queue was full",
		push.DropCoalesced:   ": replaced by a newer message with the same key",
		push.DropTTL:         ": its time to live expired",
		push.DropMemory:      ": the node's memory for messages was used up",
		push.DropInboxFull:   ": the event loop's queue was full",
		push.DropDuplicate:   ": the ID was published before",
		push.DropClosed:      ": the connection closed before delivery",
		push.DropDisconnect:  ": the queue was full, so the connection was closed",
		push.DropGone:        ": the connection closed before delivery",
		push.DropStore:       ": the store did not confirm the write",
		push.DropLinkFull:    ": the link to another node was full",
		push.DropUnreachable: ": a node that may host the receiver did not respond",
	}[r]
}

func (o *Outcome) sentence(t *Trail) string {
	head, text := "To "+receiver(o.User, o.Group), o.verdict(t)
	if o.repeated {
		head += " at " + o.At.Local().Format("15:04:05.000")
	}
	if o.Dropped > 0 {
		text += "; " + units.Plural(o.Dropped, "connection") + " dropped it"
	}
	return head + ": " + text + "."
}

// verdict states an outcome no more firmly than the histories allow.
func (o *Outcome) verdict(t *Trail) string {
	if len(o.UnseenNodes) == 0 {
		return o.recorded(t)
	}
	nodes := Safe(health.Names(o.UnseenNodes))
	switch {
	case o.Outcome == pushdapi.EventWritten:
		return o.recorded(t) + ", but " + nodes + " may have received one"
	case o.Count > 0:
		return o.recorded(t) + ", not counting any on " + nodes
	}
	last := Safe(o.Outcome)
	if o.Reason != "" {
		last += ", " + Safe(o.Reason)
	}
	if o.InStore != nil && !*o.InStore {
		last += ", and since deleted from the store"
	}
	return "unknown; " + nodes + " may have delivered it (on record: " + last + ")"
}

// recorded describes the outcome by the events on record.
func (o *Outcome) recorded(t *Trail) string {
	switch o.Outcome {
	case pushdapi.EventAcked:
		return "delivered and acknowledged"
	case pushdapi.EventWritten:
		if o.Seq == 0 {
			return "written to the socket; only stored messages are acknowledged"
		}
		return "written to the socket; no acknowledgement is on record"
	case pushdapi.EventParked:
		return "parked; it is not sent again"
	case pushdapi.EventDropped:
		if o.Reason == push.DropUnreachable.String() {
			return "probably dropped (unreachable); a node did not respond, and no node has recorded a delivery so far"
		}
		return "dropped (" + Safe(o.Reason) + ")"
	case pushdapi.EventMaybeDropped:
		return "probably dropped (" + Safe(o.Reason) + "), unless no receiver was connected"
	case pushdapi.EventStored:
		switch {
		case o.Group != "":
			return "stored; members that were not connected read it from the store, unless retention has deleted it"
		case o.InStore == nil:
			return "stored; no write to a socket is on record, and retention may have deleted it since"
		case *o.InStore:
			return "stored, and still in the store; no write to a socket is on record"
		}
		return "stored, but since deleted by retention (pushctl knob list inbox); no write to a socket is on record"
	case pushdapi.EventKept:
		return "buffered for replay; no write to a socket is on record"
	case pushdapi.EventAbsent:
		return "not delivered, because no receiver was connected"
	case pushdapi.EventQueued:
		if o.Count > 0 {
			return "queued for " + units.Plural(o.Count, "connection")
		}
		return "queued, and not yet written"
	case pushdapi.EventPublished, pushdapi.EventForwarded, pushdapi.EventPending:
		switch {
		case slices.ContainsFunc(t.Nodes, func(n pushdapi.NodeHistory) bool { return n.More }):
			return "no delivery is on record"
		case o.repeated:
			return "no delivery is on record; probably a duplicate, or no receiver was connected"
		}
		return "no delivery is on record; probably no receiver was connected"
	}
	return Safe(o.Outcome) // of a later release
}

// notes say what a trail may lack.
func (t *Trail) notes(now time.Time) (lines []string) {
	say := func(format string, args ...any) {
		lines = append(lines, Wrap(fmt.Sprintf(format, args...), "  ", Columns)...)
	}
	var shortest, shortestDrops pushdapi.NodeHistory
	more := false
	for _, n := range t.Nodes {
		if more = more || n.More; n.Since.After(shortest.Since) {
			shortest = n
		}
		if n.DropsSince.After(shortestDrops.DropsSince) {
			shortestDrops = n
		}
	}
	reach := func(node string, since time.Time) string {
		text := since.Local().Format(time.TimeOnly) + " (" + units.Seconds(max(0, now.Sub(since).Seconds()))
		if len(t.Nodes) > 1 {
			text += ", on " + Safe(node)
		}
		return text + ")"
	}
	if all, drops := reach(shortest.Node, shortest.Since), reach(shortestDrops.Node, shortestDrops.DropsSince); all != drops {
		say("History goes back to %s.", all)
		say("The history of drops goes back to %s.", drops)
	} else if !shortest.Since.IsZero() {
		say("History goes back to %s.", all)
	}
	if more {
		say("Older events are not shown; raise -n.")
	}
	if t.AcksSkipped > 0 {
		say("Acknowledgements of %s could not be looked up; retry with --user.", units.Plural(t.AcksSkipped, "user"))
	}
	if off := t.Off(); len(off) > 0 {
		say("NOT SEEN: %s: history.bytes_max is 0.", Safe(strings.Join(off, ", ")))
	}
	if len(t.UnansweredNodes) > 0 {
		say("NOT SEEN: %s: no response.", Safe(strings.Join(t.UnansweredNodes, ", ")))
	}
	return lines
}
