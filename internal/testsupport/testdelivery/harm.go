package testdelivery

import (
	"fmt"
	"slices"
	"time"
)

// Harm is what the clients of a history have suffered, whether the guarantees permit it or not. Two builds that go
// through the same scenario are compared by it.
type Harm struct {
	Owed       int // messages that were published after their client had first connected
	Lost       int // of these, the messages that never arrived
	Silent     int // of these, the messages with a successful publish and no later gap
	Gaps       int
	Duplicates int
	DelayMax   time.Duration // of a message whose client was connected from the publish to the arrival
}

// Harm adds up the harm to all clients.
func (h *History) Harm() (harm Harm) {
	k := h.newChecker()
	for i := range h.Clients {
		c := k.newClientCheck(i)
		c.addArrivals(&harm)
		c.addLosses(&harm)
	}
	return harm
}

func (c *clientCheck) addArrivals(harm *Harm) {
	for i, e := range c.events {
		_, repeated := c.arrived[e.Message]
		switch {
		case e.Gap:
			harm.Gaps++
		case e.start:
		case repeated:
			harm.Duplicates++
		default:
			c.arrived[e.Message] = i
			if sent := c.Messages[e.Message].Sent; c.Connections[e.connection].From < sent {
				harm.DelayMax = max(harm.DelayMax, e.At-sent)
			}
		}
	}
}

func (c *clientCheck) addLosses(harm *Harm) {
	for _, name := range c.names {
		for _, number := range c.byName[name] {
			m := &c.Messages[number]
			if len(c.Connections) == 0 || m.Sent <= c.Connections[0].From {
				continue
			}
			harm.Owed++
			if _, arrived := c.arrived[number]; arrived {
				continue
			}
			harm.Lost++
			reported := slices.ContainsFunc(c.events[c.firstAt(m.Sent):], func(e event) bool { return c.reloads(&e, name) })
			if m.Outcome == Success && !reported {
				harm.Silent++
			}
		}
	}
}

// WorseThan describes each count that exceeds that of a baseline by more than a share of it, plus chance. Both allow
// for the messages that a fault happens to hit. No silent loss is allowed.
func (h Harm) WorseThan(baseline Harm, share float64, chance int) (findings []string) {
	compare := func(what string, got, was int) {
		if got > was+int(share*float64(was))+chance {
			findings = append(findings, fmt.Sprintf("%d %s, against %d", got, what, was))
		}
	}
	compare("lost messages", h.Lost, baseline.Lost)
	compare("gaps", h.Gaps, baseline.Gaps)
	compare("duplicates", h.Duplicates, baseline.Duplicates)
	if h.Silent > 0 {
		findings = append(findings, fmt.Sprintf("%d messages were lost without a gap", h.Silent))
	}
	return findings
}
