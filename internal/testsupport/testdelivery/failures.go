package testdelivery

import (
	"slices"
	"time"
)

// failed reports whether one of the nodes had a failure in an interval.
func (h *History) failed(from, to time.Duration, nodes ...int) bool {
	return slices.ContainsFunc(h.Failures, func(f Failure) bool {
		return f.overlaps(from, to) && slices.Contains(nodes, f.Node)
	})
}

func (h *History) tookOver(from, to time.Duration) bool {
	return slices.ContainsFunc(h.Takeovers, func(t Takeover) bool { return t.From <= to && from <= t.To })
}

// lostMajority reports whether half of the nodes or more had failed at one moment of an interval. The rest cannot
// tell then whether they have failed themselves.
func (h *History) lostMajority(from, to time.Duration) bool {
	return slices.ContainsFunc(h.Failures, func(f Failure) bool {
		if !f.overlaps(from, to) {
			return false
		}
		at, count := max(from, f.From), 0
		for node := range h.Nodes {
			if h.failed(at, at, node) {
				count++
			}
		}
		return 2*count >= h.Nodes
	})
}

// bystandersOnly reports whether a message's entry nodes, a gateway and a majority worked while it was under way.
func (h *History) bystandersOnly(m *Message, gateway int) bool {
	return !h.failed(m.Sent, m.Answered, gateway) && !h.failed(m.Sent, m.Answered, m.Entries...) && !h.lostMajority(m.Sent, m.Answered)
}

// deadline returns the time by which the loss of a request must have been reported.
func (h *History) deadline(r *Request) time.Duration {
	end := r.Answered
	for _, f := range h.Failures {
		if f.overlaps(r.Sent, r.Answered+h.GapMax) {
			end = max(end, f.To)
		}
	}
	return end + h.GapMax
}

// binding reports whether the fleet has promised to carry out a request, or to report its loss.
func (h *History) binding(r *Request) bool {
	if r.Outcome != Partial {
		return r.Outcome == Success
	}
	repaired := r.Answered // until then, only the entry node may know of the request
	for _, f := range h.Failures {
		if f.overlaps(r.Sent, r.Answered) {
			repaired = max(repaired, f.To)
		}
	}
	return !slices.ContainsFunc(h.Failures, func(f Failure) bool {
		return f.Stopped && f.overlaps(r.Sent, repaired) && slices.Contains(r.Entries, f.Node)
	})
}
