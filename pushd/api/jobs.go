package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/badjson"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Send is POST /v1/send for the jobs of this node. A refusal is a *pushdapi.Error.
func (p *Server) Send(ctx context.Context, m *pushdapi.Send) (r pushdapi.Result, err error) {
	a := &memoryResponse{header: http.Header{}, status: http.StatusServiceUnavailable}
	if p.takeSend(ctx, a, encode(m), false, false, p.broker.Knobs.Wait.Get()); a.status == http.StatusOK {
		return r, json.Unmarshal(a.body.Bytes(), &r)
	}
	e := &pushdapi.Error{Status: a.status, Message: "the node is being upgraded"}
	_ = json.Unmarshal(a.body.Bytes(), e) // then there is none
	return r, e
}

func encode(m *pushdapi.Send) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(m) // it was JSON before
	return b.Bytes()
}

// ofJobs wraps a handler for jobs, which need the store.
func (p *Server) ofJobs(call func(r *http.Request, id string) (any, error)) func(http.ResponseWriter, *http.Request, names) {
	return func(w http.ResponseWriter, r *http.Request, n names) {
		if !p.keeps(w) {
			return
		}
		limit, knob := p.broker.Knobs.BodyBytes.Get(), "send.body_bytes_max"
		if r.Method == http.MethodPost && (r.ContentLength < 0 || r.ContentLength > limit) {
			select {
			case p.largeJob <- struct{}{}:
				defer func() { <-p.largeJob }()
			case <-r.Context().Done():
				return
			}
			limit, knob = max(limit, p.Jobs.Knobs.BodyBytes.Get()), "jobs.body_bytes_max"
		}
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		switch v, err := call(r, n.job); err.(type) {
		case nil:
			answer(w, http.StatusOK, v)
		case *pushdapi.Error, *message.Error:
			p.refuseMessage(w, err)
		case bodyError:
			refuseBodyOver(w, err, limit, knob)
		default:
			refuseStore(w)
		}
	}
}

// bodyError is a failure to read the body of a request.
type bodyError struct{ error }

func (e bodyError) Unwrap() error { return e.error }

// valueFacts is what readJSON checks of a JSON value. A list of users is not copied.
type valueFacts struct {
	start         string // enough to tell an empty value
	halfSurrogate bool
}

func (v *valueFacts) UnmarshalJSON(text []byte) error {
	*v = valueFacts{string(text[:min(len(text), len("null")+1)]), message.HasHalfSurrogate(text)}
	return nil
}

func readJSON(r *http.Request, into any) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return bodyError{err}
	}
	if body = bytes.TrimPrefix(body, []byte("\ufeff")); !utf8.Valid(body) || !json.Valid(body) {
		return message.BadJSON("the body must be a single JSON object in UTF-8")
	}
	var fields map[string]valueFacts
	_ = json.Unmarshal(body, &fields) // what is no object is refused below
	for to, value := range fields {   // a variable that was not set must not mean everybody
		if v := value.start; isTarget(to) && (v == `""` || v == "null") && !(strings.EqualFold(to, "user") && namesTarget(fields)) {
			return message.BadField("the field %s is %s: specify a target, or omit the field", to, v)
		}
		if value.halfSurrogate && !strings.EqualFold(to, "data") { // the decoder would put U+FFFD in its place
			return message.HalfSurrogate(to)
		}
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return message.BadField("%.200s; GET /v1/openapi.json lists the valid fields", badjson.Explain(err))
	}
	return nil
}

func namesTarget(fields map[string]valueFacts) bool {
	for name := range fields {
		if isTarget(name) && !strings.EqualFold(name, "user") {
			return true
		}
	}
	return false
}

// ownerOf describes the token that starts a job. Limited tokens of one application share job slots.
func ownerOf(g *access.Grant) jobs.Owner {
	if g == nil {
		return jobs.Owner{}
	}
	o := jobs.Owner{Name: g.Name, Token: g.ID, Expires: g.Expires()}
	if !g.All() {
		names := slices.Concat(g.Users, g.Groups)
		app, _, _ := strings.Cut(names[0], ":")
		if o.Share = "application " + app; slices.ContainsFunc(names, func(n string) bool { return !strings.HasPrefix(n, app+":") }) {
			o.Share = "token " + g.Name
		}
	}
	return o
}

func (p *Server) startJob(r *http.Request, _ string) (any, error) {
	var body struct {
		pushdapi.JobOrder
		Users userList `json:"users"`
	}
	if err := readJSON(r, &body); err != nil {
		return nil, err
	}
	g, o, users := access.From(r.Context()), body.JobOrder, body.Users
	if err := p.checkJob(g, o, users); err != nil {
		return nil, err
	}
	return p.Jobs.Start(r.Context(), o.Send, o.Rate, ownerOf(g), func(add func(string) error, skip func()) error {
		switch {
		case users != nil:
			for part := range partsOf(users) { // checkJob has read the list
				if err := addAll(part, add); err != nil {
					return err
				}
			}
			return nil
		case o.Group != "":
			return p.rollGroup(o.Group, func(user string) error {
				if g != nil && !g.User(user) { // a job writes to users, so covering the group is not enough
					skip()
					return nil
				}
				return add(user)
			})
		case o.App != "":
			return p.rollUsers(r.Context(), o.App+":", add)
		}
		return p.rollUsers(r.Context(), "", add)
	})
}

// checkJob applies the checks of a message to a job, apart from the limit on users.
func (p *Server) checkJob(g *access.Grant, o pushdapi.JobOrder, users userList) error {
	if users == nil {
		return p.checkJobPart(g, &o)
	}
	for part, err := range partsOf(users) {
		if o.Users = part; err == nil {
			err = p.checkJobPart(g, &o)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Server) checkJobPart(g *access.Grant, o *pushdapi.JobOrder) error {
	var m message.Message
	if err := cmp.Or((&message.Message{Data: o.Data}).CheckData(), message.Parse(encode(&o.Send), &m), p.broker.Check(&message.Message{Data: o.Data}, true)); err != nil {
		return err
	}
	switch {
	case o.User != "" || o.Groups != nil || o.App != "" && o.Group != "" || o.Users != nil && o.App+o.Group != "":
		return &message.Error{Code: "bad_target", Message: "a job can have only one of users, group and app; omit all three to send to all users"}
	case o.Append || o.Done || o.Incomplete || o.Chunk != 0:
		return message.BadField("a job cannot be part of an answer; send each chunk with POST /v1/send")
	case o.Replace:
		return message.BadField("replace is not allowed in a job; edit each message with POST /v1/send")
	case o.EventTime != 0:
		return message.BadField("event_time is not allowed in a job, because a job delays its messages on purpose")
	case o.Retain:
		return message.BadField("retain is not allowed in a job, because a job sends to individual users; use POST /v1/broadcast")
	case o.Group != "" && g != nil && !g.All() && len(g.Users) == 0:
		return &pushdapi.Error{Status: http.StatusForbidden, Code: access.CodeScope,
			Message: "token " + g.Name + " allows no users, but a job sends to each group member as a user: use POST /v1/broadcast, or a token with --users"}
	case o.App == "":
		return mayReach(g, &m)
	}
	if err := g.NeedUser(o.App + ":*"); err != nil { // first, or the response would reveal which applications exist
		return err
	}
	if p.broker.Apps.Of(o.App+":") == nil {
		return message.BadField("there is no application %.40q: start the nodes with --app", o.App)
	}
	return nil
}

// jobsOf returns all jobs, or only its own for a token that is limited to some names.
func (p *Server) jobsOf(r *http.Request) ([]pushdapi.Job, error) {
	g := access.From(r.Context())
	all, err := p.Jobs.List(r.Context())
	return slices.DeleteFunc(all, func(j pushdapi.Job) bool { return g.NeedAll() != nil && j.By != g.Name }), err
}

func (p *Server) listJobs(r *http.Request, _ string) (any, error) {
	all, err := p.jobsOf(r)
	return pushdapi.Jobs{Jobs: all}, err
}

func (p *Server) showJob(r *http.Request, id string) (any, error) {
	all, err := p.jobsOf(r)
	if i := slices.IndexFunc(all, func(j pushdapi.Job) bool { return j.ID == id }); i >= 0 {
		return all[i], nil
	}
	return nil, cmp.Or(err, jobs.ErrNone)
}

func (p *Server) changeJob(r *http.Request, id string) (any, error) {
	var c pushdapi.JobChange
	_, err := p.showJob(r, id)
	if err = cmp.Or(err, readJSON(r, &c)); err != nil {
		return nil, err
	}
	return p.Jobs.Change(r.Context(), id, c)
}
