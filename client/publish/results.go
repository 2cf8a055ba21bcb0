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
	Isolated        bool
}

const mismatchText = "the node's results belong to other messages, so a proxy has changed the request, and the message may have arrived damaged: " +
	"make the proxy pass request bodies on unchanged"

// answers reads the result of each message. It returns an error if some messages must be sent again.
//
// A refusal has no ID, so it counts only when a later ID, or the number of results, shows that no line was lost.
func (p *Publisher) answers(r io.Reader, batch []*message) error {
	why := errors.New("the response ended unexpectedly")
	var unchecked []lineResult
	left := len(batch)
	mayLeave := len(p.nodes) > 1 && !p.isolated[p.node] // only once, because the others may be down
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
			if err := p.apply(a, batch[a.Line-1], mayLeave); err != nil {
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
func (p *Publisher) apply(a lineResult, m *message, mayLeave bool) error {
	if m.isChunk && p.chunkMayPass(a, m) {
		return errors.New("the nodes have not confirmed the chunk")
	}
	if a.Code != "" {
		p.fail(m, &Error{a.Code, a.Error})
		return nil
	}
	if a.Isolated {
		p.isolated[p.node] = true
	} else if a.Pending == 0 {
		clear(p.isolated)
	}
	r := m.withEarlier(a.Result)
	m.earlier = r
	switch {
	case r.Dropped["draining"]+r.Dropped["store"] > 0:
		return errors.New("the node is shutting down or cannot store the message") // no recipient gets it twice
	case r.Pending > 0 && m.store:
		return errors.New("the store has not confirmed the message")
	case a.Isolated && mayLeave:
		return errors.New("the node does not reach the rest of the fleet")
	}
	p.settle(m, r, nil)
	return nil
}

// withEarlier adds the recipients that earlier attempts have served. A retry reports them as duplicates, but only one
// for each user or group, so that number counts only as far as no earlier result has arrived.
func (m *message) withEarlier(r Result) Result {
	earlier := &m.earlier
	r.Delivered += earlier.Delivered
	r.Absent += earlier.Kept
	r.Kept += earlier.Kept
	r.Stored += earlier.Stored
	if m.again {
		uncounted := max(0, r.Dropped["duplicate"]-earlier.Delivered-earlier.Kept-earlier.Stored)
		if m.store {
			r.Stored += uncounted
		} else {
			r.Delivered += uncounted
		}
		delete(r.Dropped, "duplicate")
	}
	if len(r.Dropped) == 0 {
		r.Dropped = nil
	}
	return r
}
