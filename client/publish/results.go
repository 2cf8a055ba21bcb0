package publish

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// lineResult is a line of a node's response.
type lineResult struct {
	Result
	Line            int
	ID, Code, Error string
}

const mismatchText = "the node's results belong to other messages, so a proxy has changed the request, and the message may have arrived damaged: " +
	"upgrade the nodes to a release after 0.5.0"

// answers reads the result of each message. It returns an error if some messages must be sent again.
//
// A refusal has no ID, so it counts only when a later ID, or the number of results, shows that no line was lost.
func (p *Publisher) answers(r io.Reader, batch []*message) error {
	why := errors.New("the response ended unexpectedly")
	var unchecked []lineResult
	left := len(batch)
	for in, received := bufio.NewReader(r), 0; ; {
		text, err := in.ReadBytes('\n')
		if err != nil {
			break // an incomplete line is ignored
		}
		var a lineResult
		if err := json.Unmarshal(text, &a); err != nil {
			return fmt.Errorf("received an invalid response: %w", err)
		}
		if a.Line == 0 {
			if a.Error != "" {
				why = errors.New(a.Error)
			}
			continue
		}
		if received++; a.Line != received || received > len(batch) || a.ID != "" && a.ID != batch[a.Line-1].id {
			p.reject(batch, &Error{"mismatch", mismatchText}) // a retry would be confirmed as a duplicate of the damaged message
			return nil
		}
		if unchecked = append(unchecked, a); a.ID == "" && received < len(batch) {
			continue
		}
		for _, a := range unchecked {
			if err := p.apply(a, batch[a.Line-1]); err != nil {
				why = err
			} else {
				left--
			}
		}
		unchecked = unchecked[:0]
	}
	if left > 0 {
		return why
	}
	return nil
}

// apply settles a message with its result, or returns the reason to send it again.
func (p *Publisher) apply(a lineResult, m *message) error {
	switch {
	case a.Code != "":
		p.settle(m, Result{}, &Error{a.Code, a.Error})
	case a.Dropped["draining"]+a.Dropped["store"] > 0:
		return errors.New("the node is shutting down or cannot store the message") // no recipient gets it twice
	case a.Pending > 0 && m.store:
		return errors.New("the store has not confirmed the message")
	case a.Dropped["unreachable"] > 0 && !m.again && len(p.nodes) > 1: // only once, because the fault may be a third node's
		return errors.New("the node does not reach the rest of the fleet")
	default:
		r := arrived(a.Result, m.again)
		// A duplicate says nothing about the first message with its ID.
		r.NotStored = m.store && r.Stored == 0 && r.Dropped["duplicate"] == 0
		p.settle(m, r, nil)
	}
	return nil
}

// arrived counts what a node calls a duplicate of an earlier try as delivered or stored by that.
func arrived(r Result, again bool) Result {
	if again {
		if r.Seq != 0 {
			r.Stored += r.Dropped["duplicate"]
		} else {
			r.Delivered += r.Dropped["duplicate"]
		}
		delete(r.Dropped, "duplicate")
	}
	if len(r.Dropped) == 0 {
		r.Dropped = nil
	}
	return r
}
