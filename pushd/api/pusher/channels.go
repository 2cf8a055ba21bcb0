package pusher

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/message"
)

type object = map[string]any

// attributes is the parameter info.
type attributes struct{ users, subscriptions, cache bool }

func parseAttributes(info string) (wanted attributes, err error) {
	for name := range strings.SplitSeq(info, ",") {
		switch strings.TrimSpace(name) {
		case "":
		case "user_count":
			wanted.users = true
		case "subscription_count":
			wanted.subscriptions = true
		case "cache":
			wanted.cache = true
		default:
			return wanted, badRequest("info has the unknown attribute %.40q: use user_count, subscription_count or cache", name)
		}
	}
	return wanted, nil
}

func (a *API) listChannels(c *call) (any, error) {
	prefix := c.query.Get("filter_by_prefix")
	wanted, err := parseAttributes(c.query.Get("info"))
	switch {
	case err != nil:
		return nil, err
	case wanted.users && !pusher.Channel(prefix).Presence():
		return nil, badRequest("only presence channels have a user_count: add filter_by_prefix=presence-")
	case wanted.cache:
		return nil, badRequest("info=cache needs a single channel: use GET /channels/NAME")
	}
	found := a.survey(c, query{Prefix: prefix, Users: wanted.users})
	channels := map[pusher.Channel]object{}
	for channel := range found.channels {
		channels[channel] = found.counts(channel, wanted)
		if wanted == (attributes{}) { // as Soketi does
			channels[channel] = object{"occupied": true, "subscription_count": found.channels[channel].Subscriptions}
		}
	}
	return found.response(object{"channels": channels}), nil
}

func (a *API) showChannel(c *call) (any, error) {
	channel := pusher.Channel(c.name)
	wanted, err := parseAttributes(c.query.Get("info"))
	switch {
	case err != nil:
		return nil, err
	case !channel.Valid():
		return nil, badRequest("%s", pusher.ChannelRule)
	case wanted.users && !channel.Presence():
		return nil, badRequest("only presence channels have a user_count")
	case wanted.cache && !channel.Cached():
		return nil, badRequest("only cache channels have a cache")
	case wanted == attributes{}: // as Soketi does
		wanted = attributes{subscriptions: true, users: channel.Presence()}
	}
	found := a.survey(c, query{Channels: []pusher.Channel{channel}, Users: wanted.users})
	result := found.counts(channel, wanted)
	result["occupied"] = found.channels[channel].Subscriptions > 0
	if wanted.cache {
		result["cache"] = a.cached(c.app.Qualify(c.name))
	}
	return found.response(result), nil
}

// cached describes a group's last value, which every node has. It returns nil if there is none.
func (a *API) cached(group string) object {
	value, ok := a.Broker.Router.Retained.Get(group)
	if !ok {
		return nil
	}
	frame, _ := message.ReadFrame(value.Tail) // a node has written it
	return object{"data": pusher.DataText(frame.Data), "ttl": int(time.Until(value.Expires).Seconds())}
}

func (a *API) listUsers(c *call) (any, error) {
	channel := pusher.Channel(c.name)
	if !channel.Valid() || !channel.Presence() {
		return nil, badRequest("only presence channels have users")
	}
	found := a.survey(c, query{Channels: []pusher.Channel{channel}, Users: true})
	users := []object{}
	for _, id := range found.channels[channel].Users {
		users = append(users, object{"id": id})
	}
	return found.response(object{"users": users}), nil
}

// terminate fails unless every node has confirmed, because the caller may rely on the user being gone.
func (a *API) terminate(c *call) (any, error) {
	if !pusher.ValidName(c.name) {
		return nil, badRequest("a user id must have 1 to %d bytes without control characters", pusher.NameMax)
	}
	silent := a.survey(c, query{Terminate: c.name}).silent
	if a.Broker.Moved() { // the successor repeats the request
		return nil, broker.ErrMoved
	}
	if a.Dropped != nil {
		silent = append(silent, a.Dropped()...)
	}
	slices.Sort(silent)
	silent = slices.Compact(silent)
	if len(silent) > 0 {
		return nil, &failure{http.StatusServiceUnavailable, push.DropUnreachable.String(),
			"no response from " + strings.Join(silent, ", ") + ": the user's connections on all other nodes are closed; try again"}
	}
	return struct{}{}, nil
}
