package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// Eraser replaces messages, and deletes messages and users in the whole fleet. An error is revocation.ErrFull, revocation.ErrDisk or the store's.
type Eraser interface {
	Delete(context.Context, revocation.Entry, store.Deleted) (unanswered []string, err error)
	Revoke(context.Context, revocation.Entry) (unanswered []string, err error)
	Replace(context.Context, *message.Message) (place uint64, err error)
	Erase(context.Context, deletion.Users) (pushdapi.Erased, error)
	Wiped(context.Context) (pushdapi.Wiped, error)
}

// ofEraser serves a call whose names are in the body, because proxies log URLs.
func (p *Server) ofEraser(call func(*http.Request) (any, error)) func(http.ResponseWriter, *http.Request, names) {
	return func(w http.ResponseWriter, r *http.Request, _ names) {
		limit := p.broker.Knobs.BodyBytes.Get()
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		response, err := call(r)
		switch err.(type) {
		case nil:
			answer(w, http.StatusOK, response)
		case *pushdapi.Error, *message.Error:
			p.refuseMessage(w, err)
		case bodyError:
			refuseBody(w, err, limit)
		default:
			refuseDeletion(w, err)
		}
	}
}

func refuseDeletion(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, revocation.ErrFull):
		refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), revocation.ErrFull.Error())
	case errors.Is(err, revocation.ErrDisk):
		refuseDisk(w)
	default:
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusServiceUnavailable, "store", fmt.Sprintf("the call has not finished: %.200s; check pushctl store, and repeat it", err))
	}
}

func checkName(field, name string) error {
	switch {
	case !push.GoodName(name, push.UserIDMax):
		return message.BadField("%s must have 1 to %d bytes of UTF-8 without control characters", field, push.UserIDMax)
	case push.LooksLikePattern(name):
		return message.BadField("%.60q %s; give a prefix without the *", name, push.NoPattern)
	}
	return nil
}

func (p *Server) erase(r *http.Request) (any, error) {
	var order pushdapi.EraseOrder
	if err := readJSON(r, &order); err != nil {
		return nil, err
	}
	users := order.Users
	if order.User != "" {
		users = append(users, order.User)
	}
	if !isOneOf(order.User != "", order.Users != nil, order.Prefix != "") || order.Users != nil && len(users) == 0 || len(users) > pushdapi.EraseMax {
		return nil, message.BadField("give one of user, prefix, and users with 1 to %d names", pushdapi.EraseMax)
	}
	if order.All != (order.Prefix != "") {
		return nil, message.BadField(`"all":true belongs to a prefix, and confirms that all users with that prefix are meant`)
	}
	if order.Prefix != "" {
		if err := cmp.Or(checkName("the prefix", order.Prefix), access.From(r.Context()).NeedUser(order.Prefix+"*")); err != nil { // only a pattern can cover that name
			return nil, err
		}
	}
	for _, user := range users {
		if err := checkName("a user's name", user); err != nil {
			return nil, err
		}
		if err := access.From(r.Context()).NeedUser(user); err != nil {
			return nil, err
		}
	}
	p.Revoked.add("erased users", access.Actor(r.Context()))
	return p.Eraser.Erase(r.Context(), deletion.Users{Names: users, Prefix: order.Prefix})
}

func (p *Server) wiped(r *http.Request) (any, error) { return p.Eraser.Wiped(r.Context()) }

func (p *Server) deleteMessages(r *http.Request) (any, error) {
	var d pushdapi.Deletion
	if err := readJSON(r, &d); err != nil {
		return nil, err
	}
	if err := checkDeletion(access.From(r.Context()), &d); err != nil {
		return nil, err
	}
	group, name := d.Group != "", d.User+d.Group
	what, entry := "deleted a message", revocation.DeletionOfID(group, name, d.ID)
	frame := store.DeletedOf(group, name)
	frame.ID, frame.All = d.ID, d.All
	switch {
	case d.Prefix != "":
		what, entry = "deleted the messages of a prefix", revocation.DeletionOfPrefix(d.Prefix)
	case d.All:
		what, entry = "deleted the messages of a user or group", revocation.DeletionOfAll(group, name)
	case d.Seq != 0:
		m, err := p.messageAt(r.Context(), group, name, d.Seq)
		if err != nil {
			return nil, err
		}
		entry, frame = revocation.DeletionOf(m), deletion.FrameOf(m)
	}
	p.Revoked.add(what, access.Actor(r.Context()))
	unanswered, err := p.Eraser.Delete(r.Context(), entry, frame)
	return pushdapi.Deleted{UnansweredNodes: p.withStopped(r, unanswered)}, err
}

// checkDeletion wants the field all for more than one message, so that a missing id cannot delete a room.
func checkDeletion(g *access.Grant, d *pushdapi.Deletion) error {
	switch {
	case !isOneOf(d.User != "", d.Group != "", d.Prefix != ""):
		return message.BadField("give one of user, group and prefix")
	case !isOneOf(d.ID != "", d.Seq != 0, d.All) || d.Prefix != "" && !d.All:
		return message.BadField(`give the id or the seq of one message of a user or group, or "all":true`)
	case len(d.ID) > push.IDMax:
		return message.BadField("an id has at most %d bytes", push.IDMax)
	case push.LooksLikePattern(d.ID):
		return message.BadField("the id %.60q looks like a pattern, but only one message can be named: give its whole id, or its seq", d.ID)
	}
	if err := checkName("the name or prefix", d.User+d.Group+d.Prefix); err != nil {
		return err
	}
	switch {
	case d.User != "":
		return g.NeedUser(d.User)
	case d.Group != "":
		return g.NeedGroup(d.Group)
	}
	if err := g.NeedUser(d.Prefix + "*"); err != nil { // only a pattern can cover that name
		return err
	}
	return g.NeedGroup(d.Prefix + "*")
}

func isOneOf(a, b, c bool) bool { return a != b != c && !(a && b) }

func (p *Server) messageAt(ctx context.Context, group bool, name string, seq uint64) (*store.Message, error) {
	if p.broker.HasStore() {
		got, err := p.broker.Inbox.Look(ctx, store.Ask{To: name, Group: group, After: seq - 1, Count: 1})
		switch {
		case err != nil || got.More && len(got.Messages) == 0:
			return nil, store.ErrUnavailable
		case len(got.Messages) > 0 && got.Messages[0].Seq == seq:
			return &got.Messages[0], nil
		}
	}
	return nil, &pushdapi.Error{Status: http.StatusNotFound, Code: "not_found", Message: "that user or group has no stored message with this seq; it may be deleted already"}
}
