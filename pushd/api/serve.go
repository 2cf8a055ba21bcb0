package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// serveSend publishes one message. A user without a connection is not an error: the response counts them as
// absent.
func (p *Server) serveSend(w http.ResponseWriter, r *http.Request, all bool) {
	wait, err := p.waitFor(r)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_wait", err.Error())
		return
	}
	if direct, ok := w.(*httpconn.Response); ok && r.URL.RawQuery == "" {
		p.repeatSends(direct, r, all)
	}
	limit := p.broker.Knobs.BodyBytes.Get()
	body, err := readSend(w, r, limit)
	if err != nil {
		refuseBody(w, err, limit)
		return
	}
	if p.takeSend(r.Context(), w, body, all, r.URL.Query().Get("here") == "1", wait) {
		httpconn.PutBack(w, r, body)
	}
}

func readSend(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	if direct, ok := w.(*httpconn.Response); ok && direct.RequestBody() != nil && r.ContentLength <= limit {
		return direct.RequestBody(), nil
	}
	return io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
}

// repeat has serve answer the next requests with the same head, without routing them or looking up their token again.
// If serve returns false, the handler gets the request.
func repeat(w *httpconn.Response, r *http.Request, serve func(ctx context.Context, body []byte) bool) {
	ctx := context.WithoutCancel(r.Context())
	grant := access.From(ctx)
	var used time.Time
	w.Repeat(func(now time.Time, body []byte) bool {
		if now.Sub(used) >= time.Second {
			if used = now; grant.Use(now, r.RemoteAddr) != nil {
				return false
			}
		}
		switch {
		case grant.Err() != nil:
			return false
		case w.Overloaded():
			refuseBusy(ctx, w)
		case !serve(ctx, body):
			return false
		}
		countRefusal(ctx, w)
		return true
	})
}

// repeatSends serves the next requests like this one.
func (p *Server) repeatSends(w *httpconn.Response, r *http.Request, all bool) {
	var sequence broker.Sequence
	repeat(w, r, func(ctx context.Context, body []byte) bool {
		if int64(len(body)) > p.broker.Knobs.BodyBytes.Get() {
			return false
		}
		var back bool
		if wait := p.broker.Knobs.Wait.Get(); w.Pipelined() {
			back = p.startSend(ctx, w, &sequence, body, all, wait)
		} else {
			w.FinishDeferred()
			back = p.takeSend(ctx, w, body, all, false, wait)
		}
		if back {
			httpconn.PutBack(w, r, body)
		}
		return true
	})
}

// deliveredOnce is the most common response.
const deliveredOnce = `{"delivered":1}` + "\n"

// takeSend publishes the body of a request and writes the response. It returns true, and writes nothing, if the
// request must go to the successor process: see httpconn.PutBack.
func (p *Server) takeSend(ctx context.Context, w http.ResponseWriter, body []byte, all, here bool, wait time.Duration) (back bool) {
	m := p.messages.Get().(*message.Message)
	defer p.messages.Put(m)
	if !p.acceptSend(ctx, w, body, m, all) {
		return false
	}
	if m.Replace {
		p.sendReplace(ctx, w, m)
		return false
	}
	o := broker.Options{Caller: callerOf(ctx), Wait: wait, Here: here && !m.IsChunk(), MayRefuse: true, Upload: httpconn.UploadTime(w)}
	if _, internal := w.(*memoryResponse); internal {
		o.Token, o.MayRefuse = jobToken, false
	}
	counts, err := p.broker.Publish(ctx, o, m)
	return answerSend(ctx, w, counts, err)
}

// startSend is takeSend for a pipelined request. The response is deferred, so that the messages of the following
// requests can share writes and round trips with this message, as far as that keeps their order.
func (p *Server) startSend(ctx context.Context, w *httpconn.Response, sequence *broker.Sequence, body []byte, all bool, wait time.Duration) (back bool) {
	m := p.messages.Get().(*message.Message)
	if !p.acceptSend(ctx, w, body, m, all) {
		p.messages.Put(m)
		return false
	}
	if m.Replace {
		defer p.messages.Put(m)
		w.FinishDeferred()
		p.sendReplace(ctx, w, m)
		return false
	}
	if p.broker.MayOvertake(sequence, m) {
		w.FinishDeferred()
	}
	o := broker.Options{Caller: callerOf(ctx), Wait: wait, MayRefuse: true, Upload: httpconn.UploadTime(w)}
	if !p.broker.MayStart(m) {
		defer p.messages.Put(m)
		w.FinishDeferred()
		counts, err := p.broker.Publish(ctx, o, m)
		return answerSend(ctx, w, counts, err)
	}
	call, err := p.broker.Start(ctx, o, m)
	if err != nil {
		p.messages.Put(m)
		return answerSend(ctx, w, receipt.Counts{}, err)
	}
	w.Defer(func() {
		counts, err := call.Finish(ctx, m)
		p.messages.Put(m)
		answerSend(ctx, w, counts, err)
		countRefusal(ctx, w)
	})
	return false
}

func callerOf(ctx context.Context) broker.Caller {
	return broker.Caller{Token: tokenName(access.From(ctx)), Meter: traffic.From(ctx)}
}

// acceptSend reads the body of a request into m, or writes a refusal and returns false.
func (p *Server) acceptSend(ctx context.Context, w http.ResponseWriter, body []byte, m *message.Message, all bool) bool {
	if p.broker.Draining() {
		refusePublish(w, broker.ErrDraining)
		return false
	}
	err := p.accept(access.From(ctx), body, m, all)
	if err != nil {
		traffic.From(ctx).WeighRefusal(tokenName(access.From(ctx)), m.Weight())
	}
	switch err {
	case nil:
	case broker.ErrNoStore:
		refuseWithCounts(w, http.StatusNotFound, codeOf(err), err.Error(), pushdapi.Result{Dropped: map[string]uint64{push.DropStore.String(): uint64(m.Weight())}})
	default:
		p.refuseMessage(w, err)
	}
	return err == nil && (!m.IsChunk() || p.acceptChunk(ctx, w, m))
}

// answerSend writes the response for the result of a publish. It returns the same as takeSend.
func answerSend(ctx context.Context, w http.ResponseWriter, counts receipt.Counts, err error) (back bool) {
	switch err {
	case nil:
		if direct, ok := w.(*httpconn.Response); ok && counts == (receipt.Counts{Delivered: 1}) {
			direct.WriteJSON("", deliveredOnce)
		} else {
			answer(w, http.StatusOK, broker.Result(counts))
		}
	case broker.ErrNotStored:
		w.Header().Set("Retry-After", "1")
		refuseWithCounts(w, http.StatusServiceUnavailable, push.DropStore.String(), notStoredText(&counts), broker.Result(counts))
	case broker.ErrBusy:
		refuseBusy(ctx, w)
	case broker.ErrMoved:
		return true
	case ctx.Err(): // the token has ended or the client has left, before anything was published
		access.Refuse(w, cmp.Or(access.From(ctx).Err(), err))
	default:
		refusePublish(w, err)
	}
	return false
}

// accept parses a message, and checks its size, the token's rights and the rate limits. all allows a broadcast.
func (p *Server) accept(g *access.Grant, text []byte, m *message.Message, all bool) error {
	if err := message.Parse(text, m); err != nil {
		return err
	}
	err := p.admit(g, m, all)
	if err != nil {
		p.reportRefusal(g, m, err)
	} else if !m.EventTime.IsZero() {
		m.Late = p.Outcomes.Published(tokenName(g), p.broker.FirstApp(m), time.Since(m.EventTime), eventAge(g), int(m.Weight()))
	}
	return err
}

func (p *Server) admit(g *access.Grant, m *message.Message, all bool) error {
	if err := p.broker.Check(m, all); err != nil {
		return err
	}
	if err := mayReach(g, m); err != nil {
		return err
	}
	if err := p.broker.Admit(m); err != nil {
		return &pushdapi.Error{Status: http.StatusTooManyRequests, Code: "app_rate", Message: err.Error()}
	}
	return nil
}

// waitFor reads ?wait=, a duration or seconds.
func (p *Server) waitFor(r *http.Request) (time.Duration, error) {
	text := r.URL.Query().Get("wait")
	if text == "" {
		return p.broker.Knobs.Wait.Get(), nil
	}
	d, err := duration(text, broker.WaitMax)
	if err != nil {
		return 0, fmt.Errorf("wait=%w", err)
	}
	return d, nil
}

// duration parses a duration or a number of seconds.
func duration(text string, most time.Duration) (time.Duration, error) {
	d, err := quantity.APIDuration(text)
	if seconds, ferr := strconv.ParseFloat(text, 64); ferr == nil && seconds <= most.Seconds() {
		d, err = time.Duration(seconds*float64(time.Second)), nil
	}
	if err != nil || d < 0 || d > most {
		return 0, fmt.Errorf("invalid duration %.40s: use a value such as 500ms or a number of seconds, at most %v", text, most)
	}
	return d, nil
}

// serveUser shows a user's connections.
func (p *Server) serveUser(w http.ResponseWriter, r *http.Request, u string) {
	info := p.broker.User(u)
	info.Node, info.Report = p.Node, p.Outcomes.LastReport(u)
	info.UnansweredNodes = everywhere(p, r, func(there *pushdapi.UserInfo) {
		info.Online = info.Online || there.Online
		if there.IsKnown() {
			info.Elsewhere = append(info.Elsewhere, *there)
		}
	})
	p.hideForeign(access.From(r.Context()), &info)
	if !isFromNode(r) { // every node has the same
		info.Revocations = p.revocationsOf(access.From(r.Context()), u)
	}
	answer(w, http.StatusOK, info)
}

// serveDispatch returns the node to which a user should connect.
func (p *Server) serveDispatch(w http.ResponseWriter, r *http.Request, _ names) {
	q := r.URL.Query()
	if q.Get("user") == "" {
		refuse(w, http.StatusBadRequest, "bad_field", "the user is missing: add ?user=NAME")
	} else if err := access.From(r.Context()).NeedUser(q.Get("user")); err != nil {
		access.Refuse(w, err)
	} else if where, no := p.Dispatch.Where(q.Get("user"), q.Get("region")); no != nil {
		access.Refuse(w, no)
	} else {
		answer(w, http.StatusOK, where)
	}
}

// serveKick closes a user's connections.
func (p *Server) serveKick(w http.ResponseWriter, r *http.Request, user string) {
	answer(w, http.StatusOK, p.kickElsewhere(r, p.broker.Kick(user)))
}

// kickElsewhere repeats the request on the other nodes, and adds their counts.
func (p *Server) kickElsewhere(r *http.Request, k pushdapi.Kicked) pushdapi.Kicked {
	k.UnansweredNodes = everywhere(p, r, func(there *pushdapi.Kicked) {
		k.Kicked += there.Kicked
		k.Unanswered += there.Unanswered
	})
	return k
}

// Header values that all responses share. They are never changed.
var asJSON, notStored = []string{"application/json"}, []string{"no-store"}

func answer(w http.ResponseWriter, status int, v any) {
	h := w.Header()
	h["Content-Type"], h["Cache-Control"] = asJSON, notStored
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // a failure means that the client is gone
}

func refuse(w http.ResponseWriter, status int, code, text string) {
	access.MarkRefused(w, code, text)
	answer(w, status, &pushdapi.Error{Code: code, Message: text})
}

// refuseWithCounts is refuse with the fields of a result in the body.
func refuseWithCounts(w http.ResponseWriter, status int, code, text string, counts pushdapi.Result) {
	access.MarkRefused(w, code, text)
	answer(w, status, pushdapi.PublishResult{Result: counts, Code: code, Error: text})
}

// notStoredText describes counts in which some messages were not stored.
func notStoredText(c *receipt.Counts) string {
	return fmt.Sprintf("%v (%d stored, %d not confirmed)", broker.ErrNotStored, c.Stored, c.NotStored())
}

const (
	busyCode    = "busy"
	busyMessage = "the node is overloaded: too many responses are pending; retry later or use one POST /v1/publish stream"
)

// refuseBusy responds to broker.ErrBusy without allocating, because an overloaded node does that most of the time.
func refuseBusy(ctx context.Context, w http.ResponseWriter) {
	direct, ok := w.(*httpconn.Response)
	if !ok {
		refusePublish(w, broker.ErrBusy)
		return
	}
	direct.WriteHeader(http.StatusTooManyRequests)
	direct.WriteJSON(access.CodeHeader+": "+busyCode+"\r\n"+access.MessageHeader+": "+busyMessage+"\r\nRetry-After: 1\r\n",
		`{"code":"`+busyCode+`","error":"`+busyMessage+`"}`+"\n")
	traffic.From(ctx).Refused(tokenName(access.From(ctx)), busyCode, busyMessage) // countRefusal does not see these lines
}

// refusePublish responds to an error of the broker.
func refusePublish(w http.ResponseWriter, err error) {
	switch err {
	case broker.ErrDraining:
		refuse(w, http.StatusServiceUnavailable, push.DropDraining.String(), err.Error())
	case broker.ErrStreams:
		refuse(w, http.StatusTooManyRequests, "streams", err.Error())
	case broker.ErrBusy:
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusTooManyRequests, busyCode, busyMessage)
	case broker.ErrNoMemory:
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), err.Error())
	}
}

func refuseBody(w http.ResponseWriter, err error, limit int64) {
	refuseBodyOver(w, err, limit, "send.body_bytes_max")
}

// refuseBodyOver is refuseBody for the limit of any knob.
func refuseBodyOver(w http.ResponseWriter, err error, limit int64, knob string) {
	if errors.Is(err, httpconn.ErrBusy) {
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusTooManyRequests, busyCode, err.Error())
		return
	}
	var big *http.MaxBytesError
	if errors.As(err, &big) {
		refuse(w, http.StatusRequestEntityTooLarge, push.DropOversize.String(),
			fmt.Sprintf("the body is larger than %d bytes; send less or raise the knob %s", limit, knob))
		return
	}
	refuse(w, http.StatusBadRequest, "bad_body", "the body could not be read: "+err.Error())
}

// refuseMessage responds to an error of accept.
func (p *Server) refuseMessage(w http.ResponseWriter, err error) {
	if _, ok := errors.AsType[*pushdapi.Error](err); ok { // the message is valid, but not allowed
		access.Refuse(w, err)
		return
	}
	status := http.StatusBadRequest
	if p.broker.CountInvalid(isOversize(err)); isOversize(err) {
		status = http.StatusRequestEntityTooLarge
	}
	refuse(w, status, codeOf(err), err.Error())
}

// codeOf returns the code of an error of accept.
func codeOf(err error) string {
	if e, ok := errors.AsType[*message.Error](err); ok {
		return e.Code
	}
	if e, ok := errors.AsType[*pushdapi.Error](err); ok {
		return e.Code
	}
	return "bad_message"
}

func isOversize(err error) bool { return codeOf(err) == push.DropOversize.String() }
