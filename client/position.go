package client

import (
	"strconv"
	"strings"
)

// coversStore reports whether a connection's position also tracks stored messages, which the form EPOCH-N does not.
func coversStore(pos string) bool {
	_, rest, _ := strings.Cut(pos, "-")
	return strings.Trim(rest, "0123456789") != ""
}

// joinPosition returns the position of a subscription. The group's position covers only ordinary messages, so
// the connection's position is added for the stored messages.
func joinPosition(group, connection string) string {
	if group == "" || !coversStore(connection) {
		return group
	}
	return group + "~" + connection
}

// storeSeq returns the position in the store of a group message, or 0. Of a group's messages on a WebSocket, only
// the stored ones have a position, which has the form EPOCH-N-USER-GROUPS.
func storeSeq(f *frame) uint64 {
	parts := strings.Split(f.Pos, "-")
	if f.Group == "" || len(parts) < 4 {
		return 0
	}
	seq, _ := strconv.ParseUint(parts[3], 10, 64)
	return seq
}
