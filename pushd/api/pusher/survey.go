package pusher

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// questionPrefix starts a query that is sent to another node.
const questionPrefix = "PUSHER "

// query is the part of a call that every node answers for its own connections.
type query struct {
	App       string           `json:"app"`
	Channels  []pusher.Channel `json:"channels,omitempty"`
	Prefix    string           `json:"prefix,omitempty"` // without Channels: all channels that start with it
	Users     bool             `json:"users,omitempty"`  // list the members of presence channels
	Terminate string           `json:"terminate,omitempty"`
}

// occupancy describes a channel that has subscribers.
type occupancy struct {
	Subscriptions int64    `json:"subscriptions"`
	Users         []string `json:"users,omitempty"`
}

type occupancies map[pusher.Channel]occupancy

// Answer responds to a question from another node. It returns false if the question is not for this package.
func (a *API) Answer(ctx context.Context, question string) (answer []byte, ok bool) {
	if app, ok := strings.CutPrefix(question, connectionsQuestion); ok {
		return strconv.AppendInt(nil, a.connectionsHere(app), 10), true
	}
	text, ok := strings.CutPrefix(question, questionPrefix)
	var q query
	if !ok || json.Unmarshal([]byte(text), &q) != nil {
		return nil, ok
	}
	if found := a.answerHere(ctx, q); found != nil {
		answer, _ = json.Marshal(found) // strings and numbers
	}
	return answer, true
}

// answerHere returns nil if an event loop has not responded, or if an upgrade may have saved a connection from
// its termination.
func (a *API) answerHere(ctx context.Context, q query) occupancies {
	found, routes, app := occupancies{}, a.Broker.Router, q.App+":"
	add := func(group string, size int64) {
		channel, o := pusher.Channel(group[len(app):]), occupancy{Subscriptions: size}
		if size == 0 || !channel.Valid() {
			return
		}
		if q.Users && channel.Presence() {
			for member := range routes.PresenceMembers(group) {
				o.Users = append(o.Users, pusher.Unqualify(member))
			}
		}
		found[channel] = o
	}
	switch {
	case q.Terminate != "":
		kicked := a.Broker.Kick(app + q.Terminate)
		if !a.Broker.StillServes(ctx) || kicked.Unanswered > 0 {
			return nil
		}
	case q.Channels != nil:
		for _, channel := range q.Channels {
			add(app+string(channel), routes.GroupSize(app+string(channel)))
		}
	default:
		prefix := app + q.Prefix
		routes.GroupSizes(func(group string, size int64) {
			if strings.HasPrefix(group, prefix) {
				add(group, size)
			}
		})
	}
	return found
}

// findings is the sum of all nodes' answers.
type findings struct {
	channels occupancies
	silent   []string // nodes without an answer
}

// survey puts a query to this node and all others.
func (a *API) survey(c *call, q query) findings {
	q.App = c.app.Name
	f := findings{channels: a.answerHere(c.ctx, q)}
	if f.channels == nil {
		f = findings{channels: occupancies{}, silent: []string{"this node's event loops"}}
	}
	if a.Others != nil {
		text, _ := json.Marshal(q) // strings
		answers, silent := a.Others.Ask(c.ctx, questionPrefix+string(text))
		f.silent = append(f.silent, silent...)
		for node, answer := range answers {
			var there occupancies
			if json.Unmarshal(answer, &there) != nil {
				f.silent = append(f.silent, node)
			}
			for channel, o := range there {
				sum := f.channels[channel]
				f.channels[channel] = occupancy{sum.Subscriptions + o.Subscriptions, append(sum.Users, o.Users...)}
			}
		}
	}
	for channel, o := range f.channels { // a user may be on several nodes
		slices.Sort(o.Users)
		f.channels[channel] = occupancy{o.Subscriptions, slices.Compact(o.Users)}
	}
	return f
}

// counts returns the wanted numbers of a channel.
func (f findings) counts(channel pusher.Channel, wanted attributes) object {
	result := object{}
	if wanted.subscriptions {
		result["subscription_count"] = f.channels[channel].Subscriptions
	}
	if wanted.users && channel.Presence() {
		result["user_count"] = len(f.channels[channel].Users)
	}
	return result
}

// response names the nodes whose connections a result lacks.
func (f findings) response(result object) object {
	if len(f.silent) > 0 {
		result["unanswered_nodes"] = f.silent
	}
	return result
}
