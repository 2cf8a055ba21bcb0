package publish

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/access"
	"github.com/pushfleet/pushfleet/pushd/observe/traffic"
)

// check holds a parsed message to the limits in force.
func (p *Publisher) check(m *Send, all bool) error {
	if err := m.target(all); err != nil {
		return err
	}
	if limit := p.Knobs.MessageBytes.Get(); int64(len(m.Data)) > limit {
		return &SendError{push.DropOversize.String(), fmt.Sprintf("data has %d bytes, the limit is %d; send less or raise the knob message.bytes_max", len(m.Data), limit)}
	}
	if limit := p.Knobs.UsersMax.Get(); int64(len(m.Users)) > limit {
		return badField("%d users, the limit is %d; send to fewer at a time or raise the knob send.users_max", len(m.Users), limit)
	}
	return nil
}

// serveSend answers one message. A user without a connection is no error: the
// answer says absent.
func (p *Publisher) serveSend(w http.ResponseWriter, r *http.Request, all bool) {
	wait, err := p.waitFor(r)
	if err != nil {
		refuse(w, http.StatusBadRequest, "bad_wait", err.Error())
		return
	}
	if k, ok := w.(*keptAnswer); ok && r.Context() == k.ctx { // with a token, that is looked at each time
		k.repeat = func(body []byte) {
			k.back = p.takeSend(k.ctx, k, body, all, false, p.Knobs.Wait.Get())
			countRefusal(k.ctx, k)
		}
	}
	limit := p.Knobs.BodyBytes.Get()
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if err != nil {
		refuseBody(w, err, limit)
		return
	}
	if p.takeSend(r.Context(), w, body, all, r.URL.Query().Get("here") == "1", wait) {
		PutBack(w, r, body)
	}
}

// takeSend answers a message, unless it is to be put back: see PutBack. here keeps it on
// this node.
func (p *Publisher) takeSend(ctx context.Context, w http.ResponseWriter, body []byte, all, here bool, wait time.Duration) (back bool) {
	if p.draining.Load() {
		refuseDraining(w)
		return false
	}
	b := p.pool.Get().(*batch)
	defer p.pool.Put(b)
	b.here = here
	m := &b.send
	err := ParseSend(body, m)
	if err == nil {
		err = p.check(m, all)
	}
	if err == nil {
		err = p.admit(access.From(ctx), m)
	}
	if err != nil {
		p.refuseMessage(w, err)
		return false
	}
	b.meter, b.token, b.sole = traffic.From(ctx), tokenName(access.From(ctx)), m.weight() == 1
	if _, internal := w.(*said); internal {
		b.token = jobToken
	}
	b.meter.Published(b.token, m.weight())
	b.meter.Group(m.Group.Val)
	return p.send(ctx, w, b, wait)
}

func (p *Publisher) send(ctx context.Context, w http.ResponseWriter, b *batch, wait time.Duration) (back bool) {
	rcpt := p.Receipts.Open()
	if rcpt == nil {
		refuseBusy(w)
		return false
	}
	defer rcpt.Close()
	b.begin(rcpt)
	if !p.acquireUnless(ctx.Done()) {
		return false
	}
	if p.moved.Load() {
		p.release()
		return true
	}
	b.add(&b.send)
	forwarded := len(b.passed) > 0
	b.post(p.Knobs.InboxWait.Get())
	p.release()
	if wait > 0 && p.stores(&b.send) {
		wait = max(wait, p.Inbox.Patience()+storeSlack)
	}
	if wait > 0 && rcpt.Pending() > 0 {
		ctx, cancel := context.WithTimeout(ctx, wait)
		_ = rcpt.Wait(ctx) // what is pending then is told
		cancel()
	}
	c := rcpt.Counts()
	if forwarded {
		b.recordAnswer(&c, wait > 0)
	}
	if b.tally.Dropped[push.DropMemory] > 0 && b.tally.Published == 0 {
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), "the node's message memory is exhausted; retry later")
		return false
	}
	if c.Dropped[push.DropStore] > 0 && c.Stored == 0 {
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusServiceUnavailable, push.DropStore.String(), "the message may not have been stored: send it again with the same id, which prevents duplicates")
		return false
	}
	answer(w, http.StatusOK, result(c))
	return false
}

// waitFor reads ?wait=, a duration or seconds.
func (p *Publisher) waitFor(r *http.Request) (time.Duration, error) {
	text := r.URL.Query().Get("wait")
	if text == "" {
		return p.Knobs.Wait.Get(), nil
	}
	d, err := duration(text, waitMax)
	if err != nil {
		return 0, fmt.Errorf("wait=%w", err)
	}
	return d, nil
}

// duration reads one, or seconds.
func duration(text string, most time.Duration) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if seconds, ferr := strconv.ParseFloat(text, 64); ferr == nil && seconds <= most.Seconds() {
		d, err = time.Duration(seconds*float64(time.Second)), nil
	}
	if err != nil || d < 0 || d > most {
		return 0, fmt.Errorf("%.40s: give a duration such as 500ms, or seconds, of at most %v", text, most)
	}
	return d, nil
}

// serveUser shows a user's connections.
func (p *Publisher) serveUser(w http.ResponseWriter, r *http.Request, u string) {
	info := pushdapi.UserInfo{User: u, Node: p.Node, Replay: p.Router.Held(u), Sessions: []pushdapi.UserConn{}, DroppedBy: p.Refused(u),
		BarredSeconds: p.Router.Orders.BarredFor(u).Seconds()}
	for _, h := range p.Router.Sessions(u) {
		row, err := pushdapi.UserConn{ConnRow: pushdapi.ConnRow{Conn: h.String(), User: u}}, error(nil)
		if p.Sessions != nil {
			row, err = p.Sessions.Describe(h)
		}
		switch {
		case err == nil:
			info.Sessions = append(info.Sessions, row)
		case !errors.Is(err, ErrGone):
			info.Unanswered++
		}
	}
	info.Online = len(info.Sessions)+info.Unanswered > 0
	info.UnansweredNodes = everywhere(p, r, func(there *pushdapi.UserInfo) {
		info.Online = info.Online || there.Online
		if there.Online || there.Replay > 0 || len(there.DroppedBy) > 0 {
			info.Elsewhere = append(info.Elsewhere, *there)
		}
	})
	p.hideForeign(access.From(r.Context()), &info)
	answer(w, http.StatusOK, info)
}

// serveDispatch tells a back end where a user is to connect.
func (p *Publisher) serveDispatch(w http.ResponseWriter, r *http.Request, _ names) {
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
func (p *Publisher) serveKick(w http.ResponseWriter, r *http.Request, user string) {
	var k pushdapi.Kicked
	for _, h := range p.Router.Sessions(user) {
		err := ErrGone
		if p.Sessions != nil {
			err = p.Sessions.Kick(h, push.CloseKicked)
		}
		switch {
		case err == nil:
			k.Kicked++
		case !errors.Is(err, ErrGone):
			k.Unanswered++
		}
	}
	k.UnansweredNodes = everywhere(p, r, func(there *pushdapi.Kicked) {
		k.Kicked += there.Kicked
		k.Unanswered += there.Unanswered
	})
	answer(w, http.StatusOK, k)
}

// What each answer says of itself; shared, and never changed.
var asJSON, notStored = []string{"application/json"}, []string{"no-store"}

func answer(w http.ResponseWriter, status int, v any) {
	h := w.Header()
	h["Content-Type"], h["Cache-Control"] = asJSON, notStored
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the client is gone; nobody to tell
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set(access.CodeHeader, code)
	answer(w, status, &pushdapi.Error{Code: code, Message: message})
}

func refuseDraining(w http.ResponseWriter) {
	refuse(w, http.StatusServiceUnavailable, push.DropDraining.String(), errDraining.Error())
}

func refuseBusy(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	refuse(w, http.StatusTooManyRequests, "busy", "too many responses are pending; retry later or use one POST /v1/publish stream")
}

func refuseBody(w http.ResponseWriter, err error, limit int64) {
	var big *http.MaxBytesError
	if errors.As(err, &big) {
		refuse(w, http.StatusRequestEntityTooLarge, push.DropOversize.String(),
			fmt.Sprintf("the body is larger than %d bytes; send less or raise the knob send.body_bytes_max", limit))
		return
	}
	refuse(w, http.StatusBadRequest, "bad_body", "the body could not be read: "+err.Error())
}

// refuseMessage answers a body that is no message.
func (p *Publisher) refuseMessage(w http.ResponseWriter, err error) {
	if _, ok := errors.AsType[*pushdapi.Error](err); ok { // not his to send
		access.Refuse(w, err)
		return
	}
	status := http.StatusBadRequest
	if p.countBad(err, 0) {
		status = http.StatusRequestEntityTooLarge
	}
	refuse(w, status, codeOf(err), err.Error())
}
