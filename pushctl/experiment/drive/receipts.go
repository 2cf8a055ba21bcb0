package drive

import (
	"bytes"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Receipts are the clients' own record of a run with Options.Receipts. Drivers that read the same stream have the
// same messages in the same element of Seconds.
type Receipts struct {
	Begin   time.Time // when the first second was replayed
	Seconds []Receipt
}

// Receipt counts the deliveries of the messages that were published in one second, whenever they arrived.
type Receipt struct {
	Received   uint64
	Timely     uint64 // of Received, at most pushdapi.Timely after the publish
	AgeMicros  uint64 // from the publish until the client had read the message, of Received together
	Production uint64 // the messages that production wrote to the same connections in that second
}

// receiptsMax is the number of seconds that are counted: more than the longest experiment.
const receiptsMax = 48 * 3600

// receiptKey names the stamp of a message: the milliseconds from Receipts.Begin to its publish.
const receiptKey = "~"

// receipts records what the clients read. Its lock is taken last.
type receipts struct {
	mu        sync.Mutex
	all       Receipts
	positions map[int32]map[string]string // by slot and group; only for clients that resume groups
}

func (r *receipts) start(begin time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all.Begin = begin
}

// second returns the counts of a time since the begin. The caller holds the lock.
func (r *receipts) second(at time.Duration) *Receipt {
	i := min(max(int(at/time.Second), 0), receiptsMax)
	for len(r.all.Seconds) <= i {
		r.all.Seconds = append(r.all.Seconds, Receipt{})
	}
	return &r.all.Seconds[i]
}

// expect counts messages that production wrote.
func (r *receipts) expect(at time.Duration, messages uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.second(at).Production += messages
}

// read counts a frame. A message without a stamp, such as a presence event, counts as published when it arrives.
func (r *receipts) read(slot int, frame []byte, now time.Time) {
	head, data, _ := bytes.Cut(frame, []byte(`"data":`))
	r.mu.Lock()
	defer r.mu.Unlock()
	if groups := r.positions[int32(slot)]; groups != nil {
		notePosition(groups, head)
	}
	if !bytes.HasPrefix(head, []byte(`{"seq":`)) {
		return
	}
	arrived := now.Sub(r.all.Begin)
	published, stamped := stampOf(data)
	if !stamped || published > arrived { // a shadow may still store the messages of an earlier run
		published = arrived
	}
	second := r.second(published)
	second.Received++
	second.AgeMicros += uint64((arrived - published).Microseconds())
	if arrived-published <= pushdapi.Timely {
		second.Timely++
	}
}

func stampOf(data []byte) (time.Duration, bool) {
	digits, ok := bytes.CutPrefix(data, []byte(`{"`+receiptKey+`":`))
	if !ok {
		return 0, false
	}
	const digitsMax = 10
	var ms time.Duration
	for _, c := range digits[:min(len(digits), digitsMax)] {
		if c < '0' || c > '9' {
			break
		}
		ms = 10*ms + time.Duration(c-'0')
	}
	return ms * time.Millisecond, true
}

// notePosition keeps the position that a frame gives for one of the groups.
func notePosition(groups map[string]string, head []byte) {
	position := textField(head, `"gpos":"`)
	if len(position) == 0 {
		return
	}
	group := textField(head, `"group":"`)
	if _, wanted := groups[string(group)]; wanted {
		groups[string(group)] = string(position)
	}
}

func textField(frame []byte, mark string) []byte {
	_, rest, _ := bytes.Cut(frame, []byte(mark))
	text, _, _ := bytes.Cut(rest, []byte(`"`))
	return text
}

// subscribe returns the query with which a slot joins groups. If returning is set, the client resumes them from the
// positions of the slot's last connection.
func (r *receipts) subscribe(slot int32, groups []string, returning bool) (query string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	positions := map[string]string{}
	for _, group := range groups {
		position := ""
		if returning {
			position = r.positions[slot][group]
		}
		positions[group] = position
		query += "&subscribe=" + url.QueryEscape(group+"@"+position)
	}
	if r.positions == nil {
		r.positions = map[int32]map[string]string{}
	}
	r.positions[slot] = positions
	return query
}

// Receipts may be called at any time.
func (d *Driver) Receipts() Receipts {
	r := &d.receipts
	r.mu.Lock()
	defer r.mu.Unlock()
	return Receipts{Begin: r.all.Begin, Seconds: slices.Clone(r.all.Seconds)}
}
