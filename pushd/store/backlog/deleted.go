package backlog

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// A position before the store's oldest message needs a gap, unless a digest shows that the deleted messages were for
// other receivers. Only a node that reads the whole stream has a useful digest, and only since its start. A node
// therefore consults its own digest first, and then those of the store nodes.

// A query consists of the store's oldest position and the digest keys of some names. The response has the result
// of Digest.NewestBefore for each name. All numbers take 8 bytes.
const subjectDigest = "push.d."

func digestSubject(node string) string {
	return string(streams.AppendName([]byte(subjectDigest), []byte(node)))
}

// namesPerQuery keeps a query well within the payload limit of a NATS server.
const namesPerQuery = 4096

// doubt is a name that may have lost messages after the start of a request.
type doubt struct {
	request *request
	key     uint64
}

// checkDeleted sets Batch.Missed for the requests that may have lost a message before the position oldest.
func (r *Reader) checkDeleted(ctx context.Context, requests []*request, oldest uint64) {
	var doubts []doubt
	for _, q := range requests {
		if q.got.From == 0 {
			continue
		}
		for _, p := range q.parts {
			key := msglog.DigestKey(p.subject)
			if r.log.Digest.MayHaveLost(key, q.complete(), oldest) {
				doubts = append(doubts, doubt{q, key})
			}
		}
	}
	for some := range slices.Chunk(doubts, namesPerQuery) {
		for _, node := range r.config.OtherStoreNodes() {
			some = r.queryDigest(ctx, node, some, oldest)
		}
		for _, d := range some {
			d.request.got.Missed = true
		}
	}
}

// complete returns the position up to which the client is known to lack no message.
func (q *request) complete() uint64 { return max(q.got.From, q.idleUpto) }

// queryDigest returns the doubts that a node's digest does not remove.
func (r *Reader) queryDigest(ctx context.Context, node string, doubts []doubt, oldest uint64) (remaining []doubt) {
	if len(doubts) == 0 {
		return nil
	}
	query := binary.LittleEndian.AppendUint64(nil, oldest)
	for _, d := range doubts {
		query = binary.LittleEndian.AppendUint64(query, d.key)
	}
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	response, err := r.client.Conn.RequestWithContext(ctx, digestSubject(node), query)
	if err != nil || len(response.Data) != 8*len(doubts) {
		return doubts
	}
	for i, d := range doubts {
		if binary.LittleEndian.Uint64(response.Data[8*i:]) > d.request.complete() {
			remaining = append(remaining, d)
		}
	}
	return remaining
}

// ServeDigest responds to the queries of other nodes until ctx is done. node is the name of this node.
func (r *Reader) ServeDigest(ctx context.Context, node string) error {
	queries, err := r.client.Conn.Subscribe(digestSubject(node), func(m *nats.Msg) {
		if len(m.Data) == 0 || len(m.Data)%8 != 0 {
			return
		}
		oldest := binary.LittleEndian.Uint64(m.Data)
		var response []byte
		for key := range slices.Chunk(m.Data[8:], 8) {
			response = binary.LittleEndian.AppendUint64(response, r.log.Digest.NewestBefore(binary.LittleEndian.Uint64(key), oldest))
		}
		_ = m.Respond(response) // without a response, the clients get a gap
	})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = queries.Unsubscribe() })
	return nil
}
