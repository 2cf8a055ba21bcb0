package pushdapi

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"time"
)

// Send publishes one message to users or a group.
func (c *Client) Send(ctx context.Context, s Send) (*Result, error) {
	return c.publishOne(ctx, "/v1/send", nil, s)
}

// SendHere is Send to the connections of this node alone, for who tells all nodes.
func (c *Client) SendHere(ctx context.Context, s Send) (*Result, error) {
	return c.publishOne(ctx, "/v1/send", onlyHere(), s)
}

// Broadcast publishes one message to everyone, or to s.Group.
func (c *Client) Broadcast(ctx context.Context, s Send) (*Result, error) {
	return c.publishOne(ctx, "/v1/broadcast", nil, s)
}

// BroadcastHere is Broadcast to the connections of this node alone.
func (c *Client) BroadcastHere(ctx context.Context, s Send) (*Result, error) {
	return c.publishOne(ctx, "/v1/broadcast", onlyHere(), s)
}

func onlyHere() url.Values { return url.Values{"here": {"1"}} }

func (c *Client) publishOne(ctx context.Context, path string, query url.Values, s Send) (*Result, error) {
	var r Result
	if err := c.do(ctx, http.MethodPost, path, query, s, &r); err != nil {
		return nil, err
	}
	return &r, nil
}

// Publisher is one stream of messages to POST /v1/publish. Its methods are for
// one goroutine.
type Publisher struct {
	w    *bufio.Writer
	pipe *io.PipeWriter
	done chan struct{} // closed when the answer has been read

	// Set before done is closed.
	last PublishResult
	err  error
}

// Publish opens a stream. onResult (may be nil) gets each line that the node
// answers, on a goroutine that ends with Close or ctx; each asks for one
// answer per message instead of counts every 50 ms. Behind a proxy that is not full duplex, all lines come at the end.
func (c *Client) Publish(ctx context.Context, each bool, onResult func(PublishResult)) *Publisher {
	q := url.Values{}
	if each {
		q.Set("results", "each")
	}
	return c.publish(ctx, q, onResult)
}

// PublishStrict is Publish with counts, and each line that the node refuses is
// answered before it is counted, not only the first 100: the node waits for
// onResult.
func (c *Client) PublishStrict(ctx context.Context, onResult func(PublishResult)) *Publisher {
	return c.publish(ctx, url.Values{"results": {"refused"}}, onResult)
}

// PublishBatch publishes lines in one request, on a connection that stays open, and returns the counts. The result's
// Error says if a line has failed.
func (c *Client) PublishBatch(ctx context.Context, lines []byte) (PublishResult, error) {
	resp, err := c.open(ctx, http.MethodPost, "/v1/publish", url.Values{"results": {"refused"}}, bytes.NewReader(lines))
	if err != nil {
		return PublishResult{}, err
	}
	return readResults(resp, nil)
}

func (c *Client) publish(ctx context.Context, q url.Values, onResult func(PublishResult)) *Publisher {
	r, w := io.Pipe()
	p := &Publisher{w: bufio.NewWriterSize(w, 64<<10), pipe: w, done: make(chan struct{})}
	go func() { // ended by Close or ctx
		defer close(p.done)
		defer context.AfterFunc(ctx, func() { r.CloseWithError(ctx.Err()) })() // net/http waits for the body
		var resp *http.Response
		if resp, p.err = c.openStream(ctx, q, r); p.err == nil {
			p.last, p.err = readResults(resp, onResult)
		}
		// A sender that is still writing must learn that nobody reads.
		r.CloseWithError(cmp.Or(p.err, io.ErrClosedPipe))
	}()
	return p
}

// duplexWait is how long a live stream waits for the head of its response.
const duplexWait = 2 * time.Second

// openStream asks for live results, but sends the body only if the response begins without it. A proxy that would
// discard a part of the body cannot do that, and behind such a proxy the results come at the end. The second attempt
// is for a node that was only slow.
func (c *Client) openStream(ctx context.Context, q url.Values, body io.Reader) (*http.Response, error) {
	live := url.Values{"live": {"1"}}
	maps.Copy(live, q)
	for range 2 {
		gate := &gatedBody{ctx: ctx, next: make(chan io.Reader, 1)}
		late := time.AfterFunc(duplexWait, func() { gate.next <- http.NoBody })
		resp, err := c.open(ctx, http.MethodPost, "/v1/publish", live, gate)
		if err != nil {
			return nil, err
		}
		if late.Stop() {
			gate.next <- body
			return resp, nil
		}
		resp.Body.Close()
	}
	held := url.Values{"live": {"0"}, "results": {cmp.Or(q.Get("results"), "refused")}}
	return c.open(ctx, http.MethodPost, "/v1/publish", held, body)
}

// gatedBody is a request body whose reads wait until its source is chosen.
type gatedBody struct {
	ctx    context.Context
	next   chan io.Reader
	source io.Reader
}

func (g *gatedBody) Read(p []byte) (int, error) {
	if g.source == nil {
		select {
		case g.source = <-g.next:
		case <-g.ctx.Done():
			return 0, g.ctx.Err()
		}
	}
	return g.source.Read(p)
}

func readResults(resp *http.Response, onResult func(PublishResult)) (last PublishResult, err error) {
	defer resp.Body.Close()
	err = lines(resp.Body, func(line []byte) error {
		last = PublishResult{}
		if err := json.Unmarshal(line, &last); err != nil {
			return fmt.Errorf("read publish response: %w", err)
		}
		if onResult != nil {
			onResult(last)
		}
		return nil
	})
	if err == nil && !last.Done {
		err = fmt.Errorf("the publish stream ended before the last result: %w", io.ErrUnexpectedEOF)
	}
	return last, err
}

// Send writes one message; it may stay in a buffer until Flush.
func (p *Publisher) Send(s *Send) error {
	b, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("encode message: %w", err)
	}
	return p.SendLine(b)
}

// SendLine writes one encoded message, without its newline.
func (p *Publisher) SendLine(line []byte) error {
	if _, err := p.w.Write(line); err != nil {
		return err
	}
	return p.w.WriteByte('\n')
}

// Flush hands buffered messages to the connection.
func (p *Publisher) Flush() error { return p.w.Flush() }

// Close ends the stream, waits for the node's last line and returns it: counts
// of the whole stream.
func (p *Publisher) Close() (PublishResult, error) {
	ferr := p.w.Flush()
	p.pipe.Close()
	<-p.done
	return p.last, cmp.Or(p.err, ferr)
}

// lines calls f with each line of r that is not empty.
func lines(r io.Reader, f func([]byte) error) error {
	s := bufio.NewScanner(r)
	s.Buffer(make([]byte, 0, 64<<10), LineMax)
	for s.Scan() {
		line := bytes.TrimSpace(s.Bytes())
		if len(line) == 0 {
			continue
		}
		if err := f(line); err != nil {
			return err
		}
	}
	return s.Err()
}
