package readcopy

import (
	"context"
	"encoding/binary"
	"math"
	"math/rand/v2"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// A node without a replica sends each request to a store node. Requests and results consist of the fields of their
// types, as varints and as bytes with a length.
const (
	subjectPrefix = "push.c1."
	servers       = 4 // goroutines, because each may wait for the disk
)

func subjectOf(node string) string {
	return string(streams.AppendName([]byte(subjectPrefix), []byte(node)))
}

// Read returns a Result for each query.
func (c *Copy) Read(ctx context.Context, queries ...Query) []Result {
	info, results := c.log.Info(), make([]Result, len(queries))
	if c.client.External || len(queries) == 0 {
		return results
	}
	identity, requests := identityOf(info), make([]request, len(queries))
	rule := provision.CountLimitOf(info).Rule()
	for i, q := range queries {
		q.After = max(q.After, max(1, info.State.FirstSeq)-1)
		if q.Rule == nil {
			q.Rule = rule.For(streams.GroupOf(q.Subject))
		}
		requests[i] = request{Query: q, identity: identity}
	}
	if c.config.Dir == "" {
		c.ask(ctx, requests, results)
		return results
	}
	for i := range requests {
		results[i] = c.answerWith((*contents).read, &requests[i])
	}
	return results
}

// ask leaves the results zero that it does not get.
func (c *Copy) ask(ctx context.Context, requests []request, results []Result) {
	nodes := c.storeNodes()
	if len(nodes) == 0 {
		return
	}
	bodies := make([][]byte, len(requests))
	for i := range requests {
		bodies[i] = requests[i].encode()
	}
	_ = c.client.AskMany(ctx, subjectOf(nodes[rand.IntN(len(nodes))]), bodies, func(i int, response []byte) {
		results[i] = decodeResult(requests[i].Subject, response)
	})
}

// Serve responds to the requests of other nodes until ctx is done. node is the name of this node.
func (c *Copy) Serve(ctx context.Context, node string) error {
	if c.config.Dir == "" {
		return nil
	}
	for range servers {
		requests, err := c.client.Conn.QueueSubscribe(subjectOf(node), "copy", func(m *nats.Msg) { c.respond(m, (*contents).read) })
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = requests.Unsubscribe() })
	}
	return c.serveNewest(ctx, node)
}

func (c *Copy) respond(m *nats.Msg, read reader) {
	var result Result
	if r, ok := decodeRequest(m.Data); ok {
		result = c.answerWith(read, &r)
	}
	if m.Respond(result.encode()) != nil { // too large
		_ = m.Respond(new(Result).encode())
	}
}

func appendUints(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func (r *request) encode() []byte {
	body := appendUints(nil, r.identity, r.After, uint64(r.Rule.KeepAt(surplus.Always)), uint64(r.Count), uint64(r.Bytes))
	body = appendUints(appendBytes(body, r.Subject), uint64(r.Kind))
	for _, l := range r.Rule {
		body = appendUints(body, uint64(l.Keep), l.Upto)
	}
	return body
}

func decodeRequest(body []byte) (r request, ok bool) {
	d := decoder{rest: body}
	size := func() int32 { return int32(min(d.uint(), math.MaxInt32)) }
	r.identity = d.uint()
	r.After = d.uint()
	keep := size()
	r.Count = int(size())
	r.Bytes = int(size())
	r.Subject = string(d.bytes())
	if len(d.rest) == 0 {
		r.Rule = surplus.Rule{{Keep: keep, Upto: surplus.Always}}
		return r, !d.failed
	}
	r.Kind = Kind(d.uint())
	for len(d.rest) > 0 {
		r.Rule = append(r.Rule, surplus.Limit{Keep: size(), Upto: d.uint()})
	}
	return r, !d.failed
}

func (r *Result) encode() []byte {
	var complete uint64
	if r.Complete {
		complete = 1
	}
	response := appendUints(nil, r.Upto, r.First, uint64(r.Left), complete)
	var body []byte
	for i := range r.Messages {
		body = appendBody(body[:0], &r.Messages[i])
		response = appendBytes(appendUints(response, r.Messages[i].Seq), body)
	}
	return response
}

func decodeResult(subject string, response []byte) Result {
	d := decoder{rest: response}
	r := Result{Upto: d.uint(), First: d.uint(), Left: int(uint32(d.uint())), Complete: d.uint() == 1}
	for len(d.rest) > 0 {
		m, err := decodeBody(subject, d.uint(), d.bytes())
		if err != nil {
			return Result{}
		}
		r.Messages = append(r.Messages, m)
	}
	if d.failed {
		return Result{}
	}
	return r
}
