package conn

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// For the measure of service, a client that polls again within router.ReturnTime has never left: its user stays connected,
// and the pause counts towards the age of its messages.

// ContinuePoll records that a poll follows its client's previous poll after a pause.
func (r *Records) ContinuePoll(slot uint32, pause time.Duration) {
	if a, ms := &r.arrivals[slot], uint32(pause.Milliseconds()); ms > a.awayMS {
		a.awayMS, a.polled = ms, true
	}
}

// leaveCensus stops counting a session's user, or does so after router.ReturnTime if the client is expected to poll again.
func (r *Records) leaveCensus(slot uint32, c *Conn) {
	if c.Is(FlagAnswer) || c.Why == push.ClosePollDone {
		r.census.Pause(c.Queue.App, uint64(r.Handle(slot)), r.NowMS+uint32(router.ReturnTime.Milliseconds()))
		return
	}
	r.census.Leave(c.Queue.App, uint64(r.Handle(slot)))
}

// LoginRefused stops counting a user who was between two polls.
func (r *Records) LoginRefused(user string) { r.census.Refuse(service.Hash(user)) }
