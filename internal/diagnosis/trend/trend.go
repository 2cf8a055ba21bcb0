// Package trend remembers the traffic of a fleet's last ten minutes, which pushctl status shows without a verdict. The
// histories of the nodes cannot tell it, because they end with their processes.
package trend

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	every = time.Minute
	span  = 10 * time.Minute
)

// Trend is the latest traffic, and that of each earlier minute. The zero value is empty. Its methods do not change it.
type Trend struct {
	Now  pushdapi.Activity   `json:"now"`
	Past []pushdapi.Activity `json:"past"` // the oldest first
}

// Add returns the trend with a newer value. The last value before a pause of the fleet stays for ten more minutes.
func (t Trend) Add(now pushdapi.Activity) Trend {
	past := t.Past
	if len(past) == 0 || now.At.Sub(past[len(past)-1].At) >= every {
		past = append(slices.Clip(past), now)
	}
	for len(past) > 1 && now.At.Sub(past[1].At) >= span {
		past = past[1:]
	}
	return Trend{now, past}
}

// Ends returns the latest value, and then the oldest.
func (t Trend) Ends() []pushdapi.Activity {
	if len(t.Past) == 0 {
		return nil
	}
	return []pushdapi.Activity{t.Now, t.Past[0]}
}
