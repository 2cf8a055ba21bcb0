package streams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const leaderGet = "$JS.API.STREAM.MSG.GET."

// leaderWindow limits the unanswered requests of one call. All nodes share the server's queue of API requests.
const leaderWindow = 32

// NewestOf is the query for the newest record of a subject.
func NewestOf(subject string) []byte { return fmt.Appendf(nil, `{"last_by_subj":%q}`, subject) }

// NextOf is the query for the first record after a position whose subject matches.
func NextOf(subject string, after uint64) []byte {
	return fmt.Appendf(nil, `{"next_by_subj":"%s","seq":%d}`, subject, after+1)
}

// At is the query for the record at a position.
func At(seq uint64) []byte { return fmt.Appendf(nil, `{"seq":%d}`, seq) }

// FirstSince is the query for the first record that was stored at or after a time.
func FirstSince(t time.Time) []byte {
	return fmt.Appendf(nil, `{"next_by_subj":">","start_time":%q}`, t.UTC().Format(time.RFC3339Nano))
}

// GetFromLeader returns the record that a query selects, and its position. The position is 0 if there is none.
func (c *Client) GetFromLeader(ctx context.Context, stream string, query []byte) ([]byte, uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Knobs.Timeout.Get())
	defer cancel()
	m, err := c.Conn.RequestWithContext(ctx, leaderGet+stream, query)
	if err != nil {
		return nil, 0, err
	}
	return parseLeaderResponse(m)
}

// GetIfExists is like GetFromLeader, but treats a missing stream as empty.
func (c *Client) GetIfExists(ctx context.Context, stream string, query []byte) ([]byte, uint64, error) {
	data, seq, err := c.GetFromLeader(ctx, stream, query)
	if refusal, ok := errors.AsType[*jetstream.APIError](err); ok && refusal.ErrorCode == jetstream.JSErrCodeStreamNotFound {
		err = nil
	}
	return data, seq, err
}

// GetManyFromLeader is GetFromLeader for many queries. It calls each with the index of the query, in any order.
func (c *Client) GetManyFromLeader(ctx context.Context, stream string, queries [][]byte, each func(i int, data []byte, seq uint64)) error {
	return c.pipeline(ctx, min(leaderWindow, c.replies.readWindow()), requestsTo(leaderGet+stream, queries), func(i int, m *nats.Msg) error {
		data, seq, err := parseLeaderResponse(m)
		if err == nil {
			each(i, data, seq)
		}
		return err
	})
}

// CountMessages returns how many messages the log has of each subject. The server loads no block for that.
func (c *Client) CountMessages(ctx context.Context, subjects ...string) ([]uint64, error) {
	queries, counts := make([][]byte, len(subjects)), make([]uint64, len(subjects))
	for i, subject := range subjects {
		queries[i] = fmt.Appendf(nil, `{"subjects_filter":%q}`, subject)
	}
	err := c.pipeline(ctx, leaderWindow, requestsTo("$JS.API.STREAM.INFO."+Messages, queries), func(i int, m *nats.Msg) error {
		var response struct {
			Error *jetstream.APIError
			State struct{ Subjects map[string]uint64 }
		}
		err := json.Unmarshal(m.Data, &response)
		if response.Error != nil {
			return response.Error
		}
		counts[i] = response.State.Subjects[subjects[i]]
		return err
	})
	return counts, err
}

func parseLeaderResponse(m *nats.Msg) ([]byte, uint64, error) {
	var response struct {
		Error   *jetstream.APIError
		Message struct {
			Seq  uint64
			Data []byte
		}
	}
	err := json.Unmarshal(m.Data, &response)
	if response.Error != nil && response.Error.ErrorCode != jetstream.JSErrCodeMessageNotFound {
		err = response.Error
	}
	return response.Message.Data, response.Message.Seq, err
}
