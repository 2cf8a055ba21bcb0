package pushdapi

import "github.com/pushfleet/pushfleet/internal/metrics/counter"

// Totals count since the node started. Each event loop and the broker count in their own copy, so a new
// counter needs only a field here; see package counter.
type Totals struct {
	Accepted  uint64 `json:"accepted" record:"accepts" metric:"pushd_accepted_total" help:"Connections accepted."`
	Published uint64 `json:"published" record:"published" metric:"pushd_published_total" help:"Messages accepted by the server API."`
	Absent    uint64 `json:"absent" record:"absent" metric:"pushd_absent_total" help:"Messages sent to a user without a connection."`
	Kept      uint64 `json:"kept" record:"kept" metric:"pushd_kept_total" help:"Messages to absent users that were buffered for replay."`
	Delivered uint64 `json:"delivered" record:"delivered" metric:"pushd_delivered_total" help:"Messages written completely to a socket."`
	BytesOut  uint64 `json:"bytes_out" record:"bytes_out" metric:"pushd_out_bytes_total" unit:"B" help:"Bytes written to client sockets."`
	Received  uint64 `json:"received" record:"received" metric:"pushd_received_total" help:"Messages from clients."`
	Pings     uint64 `json:"pings" record:"pings" metric:"pushd_pings_total" help:"Heartbeats sent."`
	Writes    uint64 `json:"writes" record:"writes" metric:"pushd_writes_total" help:"Writes to client sockets. With io_uring, several writes can share one system call."`
	WouldWait uint64 `json:"would_wait" record:"write_stalls" metric:"pushd_would_wait_total" help:"Writes that a client socket did not accept completely (EAGAIN or a short write)."`
	UplinkNo  uint64 `json:"uplink_none" record:"uplink_none" metric:"pushd_uplink_none_total" help:"Client messages refused because there is no back end."`

	Offered      uint64 `json:"offered" record:"offered" help:"Messages added to a connection's queue."`
	BytesIn      uint64 `json:"bytes_in" record:"bytes_in" unit:"B" help:"Bytes read from client sockets."`
	AcceptErrors uint64 `json:"accept_errors" record:"accept_errors" help:"Connections that could not be accepted."`
	Upgrades     uint64 `json:"upgrades" record:"upgrades" metric:"pushd_upgrades_total" help:"In-place upgrades of this node."`

	PingsSaved  uint64  `json:"pings_saved,omitempty" record:"pings.saved" metric:"pushd_pings_saved_total" help:"Heartbeats saved by the adaptive heartbeat interval."`
	DeadSeconds float64 `json:"dead_seconds,omitempty"` // silence of those closed by heartbeat, together

	RetainedEvicted uint64 `json:"retained_evicted,omitempty"` // last values that retain.bytes_max discarded before they expired

	Unstored uint64 `json:"unstored,omitempty" record:"unstored" metric:"pushd_unstored_total" help:"Stored messages to a user or group that were refused, because the fleet had no store."`
}

// TotalCounters are the counters in Totals.
var TotalCounters = counter.Of[Totals]()
