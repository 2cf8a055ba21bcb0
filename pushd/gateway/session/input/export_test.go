package input

import (
	"time"
)

func (in *Reader) Allowed(slot uint32) bool { return in.allowed(slot) }

func (in *Reader) Unfinished() int { return len(in.again) }

func (in *Reader) SetRefilledNow(slot uint32) { in.states[slot].refilledAt = in.conns.NowMS }

func (in *Reader) SetHoldMax(d time.Duration) { in.commands.responses.holdMax = d }
