package dispatch

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// URLsMax bounds the addresses of one node.
const URLsMax = 4

// Knobs are the hot settings of dispatching.
type Knobs struct {
	Weight *knob.Float
	TTL    *knob.Duration
}

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Weight: r.Float(knob.Spec{Name: "dispatch.weight", Risk: knob.Medium, Acts: knob.NewConns,
			Help: "Relative weight of this node when GET /v1/dispatch assigns clients to the nodes of a region. A value of 2 doubles the node's share, and a value of 0 sends it no clients."}, 1, 0, 100),
		TTL: r.Duration(knob.Spec{Name: "dispatch.ttl", Risk: knob.Low,
			Help: "How long a client may cache the addresses from GET /v1/dispatch."}, 5*time.Minute, time.Second, 24*time.Hour),
	}
}

// Dispatcher answers for one node. Its methods may be called from any goroutine, and do not
// wait; those that answer also on nil, which is a node that advertises nothing.
type Dispatcher struct {
	Knobs   Knobs
	RetryMS func() int64 // advice for one client

	// Owner returns the node that owns a user, or an empty string. It must not wait, and may be nil.
	Owner func(user string) string

	now atomic.Pointer[view]
}

type view struct {
	region    string
	all, away board
}

// Set tells how this node and those that have answered are now. Call it before anybody asks.
func (d *Dispatcher) Set(own Card, others []Card) {
	all := append(slices.Clone(others), own)
	v := &view{region: own.Region, all: newBoard(all)}
	if own.Weight > 0 { // it only gives some away
		v.away = newBoard(slices.DeleteFunc(lacking(all), func(c Card) bool { return c.Node == own.Node }))
	}
	if len(v.away) == 0 {
		v.away = newBoard(others)
	}
	d.now.Store(v)
}

// Where is the answer for a user in a region, by default that of this node.
func (d *Dispatcher) Where(user, region string) (*pushdapi.Dispatch, *pushdapi.Error) {
	if d == nil {
		return nil, &pushdapi.Error{Status: http.StatusNotFound, Code: "no_dispatch", Message: "this node has no public URL: start all nodes with --advertise URL, or use /connect"}
	}
	v := d.now.Load()
	owner := ""
	if d.Owner != nil {
		owner = d.Owner(user)
	}
	urls := v.all.urls(user, cmp.Or(region, v.region), owner)
	if len(urls) == 0 {
		return nil, &pushdapi.Error{Status: http.StatusServiceUnavailable, Code: "no_node", Message: "no node is accepting clients at the moment: try again later"}
	}
	return &pushdapi.Dispatch{URLs: urls, TTLMS: d.Knobs.TTL.Get().Milliseconds(), RetryMS: d.RetryMS()}, nil
}

// Away is where a user is to go whom this node sends away; nil if that is not known.
func (d *Dispatcher) Away(user string) []string {
	if d == nil {
		return nil
	}
	v := d.now.Load()
	return v.away.urls(user, v.region, "")
}

// URL reads an address that a node advertises, and returns it as clients are told it.
func URL(text string) (string, error) {
	u, err := url.Parse(text)
	if err == nil {
		u.Scheme = strings.Replace(u.Scheme, "ws", "http", 1)
	}
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery+u.Fragment != "" || len(text) > 200 {
		return "", fmt.Errorf("%.200q is not a valid client URL: write https://HOST[:PORT][/PATH]", text)
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/connect"
	}
	return u.String(), nil
}
