package client

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// historyPosition, followed by a position in the store, replaces the connection's position during a history load.
const historyPosition = "history-0-0-"

// coversStore reports whether a connection's position also tracks stored messages, which the form EPOCH-N does not.
func coversStore(pos string) bool {
	_, rest, _ := strings.Cut(pos, "-")
	return strings.Trim(rest, "0123456789") != ""
}

// joinPosition returns the position of a subscription. The group's position covers only ordinary messages, so
// the connection's position is added for the stored messages.
func joinPosition(group, connection string) string {
	inHistory := strings.HasPrefix(connection, historyPosition) && groupsSeq(connection) != 0
	if group == "" && !inHistory || !coversStore(connection) {
		return group
	}
	return group + "~" + connection
}

// withTickets completes the tickets in a position from an earlier one. A node sends the long form of a ticket only once.
func withTickets(pos, earlier string) string {
	head, rest, _ := strings.Cut(pos, "-")
	if !strings.Contains(head, "_") {
		return pos
	}
	earlier, _, _ = strings.Cut(earlier, "-")
	parts := strings.Split(head, "_")
	for long := range strings.SplitSeq(earlier, "_") {
		if i := slices.IndexFunc(parts[1:], func(short string) bool { return strings.HasPrefix(long, short) }); i >= 0 {
			parts[1+i] = long
		}
	}
	return strings.Join(parts, "_") + "-" + rest
}

// groupsSeq returns the part for stored group messages of a position EPOCH-N-USER-GROUPS, or 0.
func groupsSeq(pos string) uint64 {
	return parsePosition(pos).groups
}

// position is the parts of EPOCH-N-USER-GROUPS-CAME. N counts the ordinary messages to the user. The later parts are
// positions in the store, and are left out at the end if they are 0.
type position struct {
	epoch                     string
	count, user, groups, came uint64
}

func parsePosition(text string) position {
	parts := strings.Split(text+"----", "-")
	number := func(i int) uint64 {
		n, _ := strconv.ParseUint(parts[i], 10, 64) // a missing part is 0
		return n
	}
	return position{parts[0], number(1), number(2), number(3), number(4)}
}

// missedAfter returns a position in the store after which a group's missed messages lie, or 0.
func missedAfter(pos string) uint64 {
	p := parsePosition(pos)
	return cmp.Or(p.groups, p.came, p.user)
}

// holdUser returns a position that is at held for the user's messages, and at pos for the groups' messages.
func holdUser(held, pos string) string {
	h, p := parsePosition(held), parsePosition(pos)
	if held == "" || p.groups == 0 {
		return held
	}
	// A count has no meaning in another epoch. The epoch ends with the user's tag once the position covers the store.
	if heldEpoch := h.epoch[:strings.IndexAny(h.epoch+".", "._")]; strings.HasPrefix(p.epoch, heldEpoch) {
		p.count = h.count
	}
	text := fmt.Sprintf("%s-%d-%d-%d", p.epoch, p.count, h.user, p.groups)
	// CAME stands in for an unknown USER. With all three parts, a position would be longer than a node accepts.
	if h.user == 0 && h.came != 0 {
		text += fmt.Sprint("-", h.came)
	}
	return text
}

// concernsInbox reports whether a frame is a gap that may stand for stored messages to the user.
func concernsInbox(f *frame) bool {
	skipsUser := f.After != "" && f.Pos != "" && parsePosition(f.After).user != parsePosition(f.Pos).user
	return f.Type == "gap" && (f.Reason == "ttl" || f.Reason == "parked" || skipsUser)
}
