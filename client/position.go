package client

import (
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

// groupsSeq returns the part for stored group messages of a position EPOCH-N-USER-GROUPS, or 0.
func groupsSeq(pos string) uint64 {
	parts := strings.Split(pos, "-")
	if len(parts) < 4 {
		return 0
	}
	seq, _ := strconv.ParseUint(parts[3], 10, 64)
	return seq
}

// concernsInbox reports whether a frame is a gap that may stand for stored messages to the user.
func concernsInbox(f *frame) bool {
	userPart := func(pos string) string { return strings.Split(pos+"--", "-")[2] }
	return f.Type == "gap" && (f.Reason == "ttl" || f.Reason == "parked" || f.After != "" && f.Pos != "" && userPart(f.After) != userPart(f.Pos))
}
