package impact

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// population simulates the users of one node second by second. They resume, so they get their messages when they return.
type population struct {
	random     *rand.Rand
	life, away float64 // mean seconds
	rate       float64 // messages per second and user
	locked     int     // the first users cannot return
	users      []simulatedUser
	second     int
}

type simulatedUser struct {
	back, waiting, cutAt int // back is the second of their return, or 0 while they are connected
}

func (p *population) step() []Reading {
	totals := map[key]uint32{{Kind: kindConnections}: 0}
	gone := pushdapi.Series{SeriesKey: key{Kind: pushdapi.RequestClose, Reason: "gone"}, Counts: pushdapi.Numbers{0}}
	for range int(Step.Seconds()) {
		p.second++
		for i := range p.users {
			u := &p.users[i]
			if p.random.Float64() < p.rate {
				u.waiting++
				totals[key{Kind: kindPublished}]++
				totals[key{Kind: kindUnreached, Reason: "absent"}] += uint32(min(u.back, 1))
			}
			switch {
			case u.back == 0 && p.random.Float64() < 1/p.life:
				u.back = p.second + 1 + int(p.away*(0.5+p.random.Float64()))
				if p.random.IntN(2) == 0 {
					totals[key{Kind: kindLeave}]++
				} else {
					u.cutAt = p.second
					gone.Counts[0]++
				}
			case u.back != 0 && u.back <= p.second && i >= p.locked:
				u.back = 0
				totals[key{Kind: pushdapi.RequestConnect}]++
			}
			if u.back == 0 {
				totals[key{Kind: kindDelivered}] += uint32(u.waiting)
				u.waiting = 0
			}
		}
	}
	for i, u := range p.users {
		totals[key{Kind: kindConnections}] += uint32(1 - min(u.back, 1))
		if u.cutAt > max(0, p.second/10*10-20) {
			gone.Users = pushdapi.AddToSketch(gone.Users, uint32(i+1)*0x9e3779b9)
		}
	}
	r := Reading{Node: "gw-1", Series: []pushdapi.Series{gone}}
	for k, n := range totals {
		r.Series = append(r.Series, pushdapi.Series{SeriesKey: k, Counts: pushdapi.Numbers{n}})
	}
	return []Reading{r}
}

// Each seed is a fleet whose phones begin to sleep after two minutes, and go on for eight. Then most are locked out.
func TestRandomPhones(t *testing.T) {
	const seeds = 60
	var alarms, missed []string
	for seed := range uint64(seeds) {
		random := rand.New(rand.NewPCG(seed, 1))
		users := []int{12, 30, 60, 300}[seed%4]
		p := &population{random: random, life: 120, away: 4, rate: 0.1 + 0.4*random.Float64(), users: make([]simulatedUser, users)}
		r, name := newReplay(), fmt.Sprint("seed ", seed)
		for i := range 120 {
			if i == 24 {
				p.life, p.away = 30+60*random.Float64(), 5+25*random.Float64()
			}
			if got := r.step(p.step()).Incidents; got != nil {
				alarms = append(alarms, fmt.Sprintf("%s, step %d: %s", name, i, describe(got)))
				break
			}
		}
		p.locked = users * 3 / 4
		for i := range p.locked {
			p.users[i].back = 1
		}
		var last *pushdapi.Impact
		for range 60 {
			last = r.step(p.step())
		}
		if last.Incidents == nil && users >= 60 {
			missed = append(missed, name)
		}
	}
	if len(alarms) > seeds/20 || len(missed) > seeds/20 {
		t.Errorf("false alarms: %q\nmissed: %q", alarms, missed)
	}
	t.Logf("%d false alarms, %d missed", len(alarms), len(missed))
}
