package streams

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Any replica answers a direct read. The response may therefore lack the newest records.
const directGet = "$JS.API.DIRECT.GET."

const (
	statusEndOfBatch   = "204"
	statusNotFound     = "404"
	statusNoResponders = "503"
)

// subjectsMax limits the subjects of one request. The server accepts 1,024.
const subjectsMax = 1000

func statusOf(m *nats.Msg) string {
	if len(m.Data) > 0 {
		return ""
	}
	return m.Header.Get("Status")
}

func statusError(m *nats.Msg) error {
	return fmt.Errorf("%w: %s %s", store.ErrUnavailable, statusOf(m), m.Header.Get("Description"))
}

func number(m *nats.Msg, header string) uint64 {
	n, _ := strconv.ParseUint(m.Header.Get(header), 10, 64)
	return n
}

// Direct is a record from a direct read.
type Direct struct {
	Subject string
	Seq     uint64
	Header  nats.Header
	Data    []byte
}

func directOf(m *nats.Msg) Direct {
	return Direct{m.Header.Get("Nats-Subject"), number(m, "Nats-Sequence"), m.Header, m.Data}
}

// Message decodes a record of the message stream. A blank is a message to a group without a name.
func (d Direct) Message() store.Message {
	m := store.Message{Seq: d.Seq, Time: max(0, FirstStored(d.Header, d.Time()).UnixMilli())}
	ReadMessage(&m, d.Subject, d.Header, d.Data)
	return m
}

// Time returns when the record was stored.
func (d Direct) Time() time.Time {
	t, _ := time.Parse(time.RFC3339Nano, d.Header.Get("Nats-Time-Stamp"))
	return t
}

// GetMany asks any replica for one record per query. It calls each with the index of the query, in any order.
// The record is zero if the replica has none.
func (c *Client) GetMany(ctx context.Context, stream string, queries [][]byte, each func(int, Direct)) error {
	return c.pipeline(ctx, c.replies.readWindow(), requestsTo(directGet+stream, queries), func(i int, m *nats.Msg) error {
		switch statusOf(m) {
		case "":
			each(i, directOf(m))
		case statusNotFound:
			each(i, Direct{})
		default:
			return statusError(m)
		}
		return nil
	})
}

// AskMany sends requests to a subject on which a node responds, and calls each with the index and response of each.
func (c *Client) AskMany(ctx context.Context, subject string, requests [][]byte, each func(int, []byte)) error {
	return c.pipeline(ctx, c.replies.readWindow(), requestsTo(subject, requests), func(i int, m *nats.Msg) error {
		each(i, m.Data)
		return nil
	})
}

// GetRange calls each with the messages after a position whose subject matches, until it has count of them or
// has exceeded maxBytes. It returns how many further messages the replica has.
func (c *Client) GetRange(ctx context.Context, subject string, after uint64, count, maxBytes int, each func(Direct)) (left uint64, err error) {
	query := fmt.Appendf(nil, `{"next_by_subj":%q,"seq":%d,"batch":%d,"max_bytes":%d}`, subject, after+1, count, maxBytes)
	end, err := c.getBatch(ctx, Messages, query, count, each)
	if err != nil {
		return 0, err
	}
	return number(end, "Nats-Num-Pending"), nil
}

// GetNewest calls each, at least once, with the newest record of every subject that has one. The records must be small.
func (c *Client) GetNewest(ctx context.Context, stream string, subjects []string, each func(Direct)) error {
	for some := range slices.Chunk(subjects, subjectsMax) {
		query, _ := json.Marshal(map[string][]string{"multi_last": some})
		end, err := c.getBatch(ctx, stream, query, len(some), each)
		if err != nil {
			return err
		}
		if statusOf(end) == statusEndOfBatch || end.Header.Get("Description") == "No Results" {
			continue
		}
		// The server has stopped at a record that it cannot read.
		queries := make([][]byte, len(some))
		for i, subject := range some {
			queries[i] = NewestOf(subject)
		}
		err = c.GetMany(ctx, stream, queries, func(_ int, d Direct) {
			if d.Seq != 0 {
				each(d)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) getBatch(ctx context.Context, stream string, query []byte, count int, each func(Direct)) (end *nats.Msg, err error) {
	prefix, call := c.replies.open(count + 1)
	defer c.replies.close(prefix)
	if err := c.Conn.PublishRequest(directGet+stream, prefix+"0", query); err != nil {
		return nil, err
	}
	return readBatch(ctx, call, each)
}

// readBatch returns the status message that ends a batch. Each part names the part before it, which reveals a loss.
func readBatch(ctx context.Context, call <-chan *nats.Msg, each func(Direct)) (end *nats.Msg, err error) {
	for last := uint64(0); ; {
		m, err := nextResponse(ctx, call)
		if err != nil {
			return nil, err
		}
		switch status := statusOf(m); {
		case status == statusNotFound:
			return m, nil
		case status != "" && status != statusEndOfBatch:
			return nil, statusError(m)
		case number(m, "Nats-Last-Sequence") != last:
			return nil, errResponseLost
		case status == statusEndOfBatch:
			return m, nil
		}
		d := directOf(m)
		last = d.Seq
		each(d)
	}
}
