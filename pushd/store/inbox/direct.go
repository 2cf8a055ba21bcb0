package inbox

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

var errAnswerLost = fmt.Errorf("%w: part of the response was lost", store.ErrUnavailable)

// fetch gives each the messages from seq on whose subject matches, as many as max and
// maxBytes allow. more tells that there are others.
func (r *reading) fetch(subject string, seq uint64, max, maxBytes int, each func(m *nats.Msg, seq uint64)) (more bool, err error) {
	return r.direct(streamMessages, fmt.Appendf(nil, `{"next_by_subj":%q,"seq":%d,"batch":%d,"max_bytes":%d}`, subject, seq, max, maxBytes), each)
}

// direct asks any replica of a stream for several messages.
func (r *reading) direct(stream string, ask []byte, each func(m *nats.Msg, seq uint64)) (more bool, err error) {
	r.number++
	reply := r.prefix + strconv.FormatUint(r.number, 36)
	if err := r.b.Conn.PublishRequest("$JS.API.DIRECT.GET."+stream, reply, ask); err != nil {
		return false, err
	}
	late := time.NewTimer(readMax)
	defer late.Stop()
	for last := uint64(0); ; {
		var m *nats.Msg
		select {
		case m = <-r.replies:
		case <-late.C:
			return false, store.ErrUnavailable
		}
		switch status := m.Header.Get("Status"); {
		case m.Subject != reply: // late, to a question before
		case (status == "" || status == "204") && number(m, "Nats-Last-Sequence") != last:
			return false, errAnswerLost
		case status == "" || len(m.Data) > 0:
			last = number(m, "Nats-Sequence")
			each(m, last)
		case status == "204":
			return number(m, "Nats-Num-Pending") > 0, nil
		case status == "404":
			return false, nil
		default:
			return false, fmt.Errorf("%w: %s %s", store.ErrUnavailable, status, m.Header.Get("Description"))
		}
	}
}

// lags asks the leader whether a replica's answer lacks a message after a position. If so, the
// answer is complete up to whole.
func (r *reading) lags(subject string, after uint64) (whole uint64, lags bool) {
	m, err := r.b.Conn.Request("$JS.API.STREAM.MSG.GET."+streamMessages, fmt.Appendf(nil, `{"next_by_subj":%q,"seq":%d}`, subject, after+1), readMax)
	if err != nil {
		return after, true
	}
	var next struct{ Message struct{ Seq uint64 } }
	if json.Unmarshal(m.Data, &next) == nil && next.Message.Seq > after {
		return next.Message.Seq - 1, true
	}
	return after, !bytes.Contains(m.Data, []byte(`"err_code":10037`)) // no such message; a stream that is away is a 404 too
}

// leaderHas tells whether the leader has written all up to a position. The replica that this node
// reads along may be faster, and then the leader's "no such message" means nothing.
func (r *reading) leaderHas(seq uint64) bool {
	known := &r.b.reader.written
	if seq <= known.Load() || seq < r.b.first.Load() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), readMax)
	defer cancel()
	_, at, err := r.b.fromLeader(ctx, streamMessages, fmt.Appendf(nil, `{"next_by_subj":">","seq":%d}`, seq))
	if err != nil || at == 0 {
		return false
	}
	known.Store(at)
	return true
}

func number(m *nats.Msg, header string) uint64 {
	n, _ := strconv.ParseUint(m.Header.Get(header), 10, 64)
	return n
}
