// Package api is the HTTP server API of a node. It checks a request's rights, parses it, calls package broker,
// repeats requests about users and groups on the other nodes, and writes the response.
package api

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/gateway/dispatch"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
)

// Server serves the API. Its exported fields may be set until the first request, and its methods may be called
// from any goroutine.
type Server struct {
	Node    string          // the name of this node
	Others  Others          // nil if the node stands alone
	Locator Locator         // likewise
	Stopped func() []string // hosts that are down and expected back; set with Others
	Dropped func() []string // former nodes that may still have clients; set with Others

	// AwaitRevocations returns when this node has those of the other nodes, or the context ends. It is set with Others.
	AwaitRevocations func(context.Context)

	Jobs     *jobs.Jobs           // set if the broker has a store
	Dispatch *dispatch.Dispatcher // nil if no node is named to clients
	// SetMember records in the store that a back end has added a user to a group, or removed them. It is nil if clients
	// do not authenticate.
	SetMember func(ctx context.Context, user, group string, in bool) error
	Revoked   Tally
	Eraser    Eraser
	// OnRefusal is told for which application and which users a refused message was meant. It may be nil.
	OnRefusal func(token, app string, users []string)
	// Outcomes counts the reports of clients and the event times of messages.
	Outcomes *outcome.Meter

	broker   *broker.Broker
	buffers  buffers
	messages sync.Pool     // of *message.Message
	batches  sync.Pool     // of *batch
	largeJob chan struct{} // held while a job with a large body starts, to limit its memory
	lists    memberLists
	repeated []route    // on other nodes: the list of groups, and those with a name in their path
	summing  sync.Mutex // held by sumInbox, to limit its memory
}

// New returns the API of a broker.
func New(b *broker.Broker) *Server {
	p := &Server{
		Outcomes: new(outcome.Meter),
		broker:   b,
		largeJob: make(chan struct{}, 1),
		buffers:  buffers{max: max(b.Messages.Max()/8, 4<<20)},
		messages: sync.Pool{New: func() any { return new(message.Message) }},
		batches:  sync.Pool{New: func() any { return new(batch) }},
	}
	p.repeated = slices.DeleteFunc(p.routes(), func(t route) bool { return !strings.Contains(t.path, "{") && t.path != "/v1/groups" })
	return p
}
