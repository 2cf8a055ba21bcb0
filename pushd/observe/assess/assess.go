// Package assess runs package impact for a fleet. One node at a time is the assessor. In each step it sends its state
// to all other nodes, and gets their readings back. Every node thus reports the same incidents, keeps them on disk, and
// can take over.
package assess

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

// Question begins the requests between assessors. A request in JSON follows.
const Question = "impact="

const (
	offset       = 2 * time.Second // into a step, by when every node has sampled the end of the step before
	missedRounds = 2               // after which the first other node by name takes over
	rankMax      = 3               // nodes that take over one after another; the rest try together
	grantRounds  = 60              // for which the secret of the test logins stays the same
)

// Config is what an Assessor needs of its node.
type Config struct {
	Node    string
	Dir     string // for the state file
	Serving func() bool
	Stats   func() *pushdapi.Stats // the last sample, or nil
	Peers   func() []string        // that the node reaches
	Ask     func(ctx context.Context, question string) (answers map[string][]byte, silent []string)
	Grant   func(secret string) error // see selfprobe.Grants
	Note    func(timeline.Event)
	Log     *slog.Logger
}

// request has either the assessor's state, or an acknowledgement.
type request struct {
	State  *impact.State             `json:"state,omitempty"`
	Secret string                    `json:"secret,omitempty"`
	Ack    *pushdapi.Acknowledgement `json:"ack,omitempty"`
	AckBy  string                    `json:"ack_by,omitempty"`
}

// Assessor holds a node's copy of the state. Its methods may be called from any goroutine.
type Assessor struct {
	c    Config
	file stateFile

	mu      sync.Mutex
	state   *impact.State
	leading bool
	heard   time.Time // when another assessor last sent its state
	secret  string    // the last one that this node has granted
	granted bool      // all nodes have the secret from this node
}

// New returns an assessor that knows nothing until Open.
func New(c Config) *Assessor {
	return &Assessor{c: c, state: &impact.State{}, heard: time.Now(), file: stateFile{dir: c.Dir, log: c.Log}}
}

// Open continues from the state of the previous process, which must have closed it.
func (a *Assessor) Open() {
	saved := a.file.open()
	a.mu.Lock()
	defer a.mu.Unlock()
	if saved != nil && saved.Round > a.state.Round {
		a.state = saved
	}
}

// Close saves the state for the last time.
func (a *Assessor) Close() { a.file.close(a.current()) }

func (a *Assessor) current() *impact.State {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state
}

// Impact returns the latest assessment, or nil.
func (a *Assessor) Impact() *pushdapi.Impact { return a.current().Impact() }

// Token returns the client token for test logins, or "" unless this node is the assessor and all nodes accept it.
func (a *Assessor) Token() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.leading || !a.granted {
		return ""
	}
	return pushdapi.CheckGrant{Secret: a.secret}.Token("domain")
}

// Run takes part in the assessments until stop is closed.
func (a *Assessor) Run(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-stop
		cancel()
	}()
	for {
		now := time.Now()
		next := now.Add(-offset).Truncate(impact.Step).Add(impact.Step + offset)
		select {
		case <-stop:
			return
		case <-time.After(next.Sub(now)):
		}
		if a.c.Serving() && a.file.isOpen() {
			a.round(ctx)
			a.file.saveIfDue(a.current())
		}
	}
}

// round makes one assessment, unless another node does.
func (a *Assessor) round(ctx context.Context) {
	peers := a.c.Peers()
	r, ok := a.lead(peers)
	if !ok {
		return
	}
	own, complete := a.reading()
	readings := []impact.Reading{own}
	if len(peers) > 0 {
		answers := a.tell(ctx, r)
		for _, peer := range peers {
			var reading impact.Reading
			if json.Unmarshal(answers[peer], &reading) != nil || reading.Node != peer {
				complete = false // it is stalled
				continue
			}
			readings = append(readings, reading)
		}
	}
	a.mu.Lock()
	before := a.state
	if a.leading && a.c.Serving() { // a node that stops no longer reaches the others
		a.state, a.granted = before.Next(time.Now(), a.c.Node, readings, complete), complete
	}
	begun, recovered := a.state.Changes(before)
	a.mu.Unlock()
	for _, i := range begun {
		a.c.Note(timeline.Event{At: i.Since, Kind: timeline.KindIncident, Text: "incident began: " + Name(&i), Detail: i.Message})
	}
	for _, i := range recovered {
		a.c.Note(timeline.Event{Kind: timeline.KindIncident, Text: "incident ended: " + Name(&i)})
	}
}

// Name identifies an incident in the timeline.
func Name(i *pushdapi.Incident) string { return strings.TrimSpace(i.App + " " + i.Code) }

// lead returns the request to the other nodes, if this node is the assessor or must take over.
func (a *Assessor) lead(peers []string) (r request, leading bool) {
	rank := len(slices.DeleteFunc(slices.Clone(peers), func(peer string) bool { return peer > a.c.Node }))
	patience := time.Duration(missedRounds+min(rank, rankMax))*impact.Step - impact.Step/2
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.leading && len(peers) > 0 && time.Since(a.heard) < patience {
		return r, false
	}
	if !a.leading || a.state.Round%grantRounds == 0 {
		a.granted = false
		a.grant(rand.Text())
	}
	a.leading = true
	return request{State: a.state, Secret: a.secret}, true
}

// grant makes this node accept the test logins with a secret. The caller holds a.mu.
func (a *Assessor) grant(secret string) {
	if secret != a.secret && a.c.Grant(secret) == nil {
		a.secret = secret
	}
}

func (a *Assessor) tell(ctx context.Context, r request) (answers map[string][]byte) {
	text, err := json.Marshal(r)
	if err != nil {
		a.c.Log.Error("cannot send the assessment to the other nodes", "err", err)
		return nil
	}
	answers, _ = a.c.Ask(ctx, Question+string(text)) // it waits for at most three seconds
	return answers
}

// reading returns the node's last minute. current is false if its counts are missing or old.
func (a *Assessor) reading() (r impact.Reading, current bool) {
	s := a.c.Stats()
	if s == nil || len(s.SilentLoop) > 0 || time.Since(s.At) > impact.Step {
		return impact.Reading{Node: a.c.Node}, false
	}
	return a.current().Reading(s), true
}

// Answer responds to a Question. Of two assessors, the one with the longer memory continues.
func (a *Assessor) Answer(question string) []byte {
	var r request
	if json.Unmarshal([]byte(strings.TrimPrefix(question, Question)), &r) != nil {
		return []byte("null")
	}
	if r.Ack != nil {
		a.apply(*r.Ack, r.AckBy)
		return []byte("true")
	}
	if s := r.State; s != nil && s.Format <= impact.Format {
		a.mu.Lock()
		if s.Round > a.state.Round || s.Round == a.state.Round && (!a.leading || s.By < a.c.Node) {
			a.state, a.leading, a.heard = s, false, time.Now()
			a.grant(r.Secret)
		}
		a.mu.Unlock()
	}
	reading, _ := a.reading()        // an empty one has the same effect
	text, _ := json.Marshal(reading) // these types always encode
	return text
}

func (a *Assessor) apply(ack pushdapi.Acknowledgement, by string) (covered []pushdapi.Incident) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state, covered = a.state.Acknowledge(ack, by, time.Now())
	return covered
}

// Acknowledge acknowledges incidents on all nodes, and records that in the timeline. by is the operator.
func (a *Assessor) Acknowledge(by string, ack pushdapi.Acknowledgement) []pushdapi.Incident {
	covered := a.apply(ack, by)
	if len(a.c.Peers()) > 0 {
		a.tell(context.Background(), request{Ack: &ack, AckBy: by})
	}
	for _, i := range covered {
		e := timeline.Event{Kind: timeline.KindIncident, Text: "incident acknowledged: " + Name(&i), By: by}
		if ack.Reason != "" {
			e.Detail = "reason: " + ack.Reason
		}
		a.c.Note(e)
	}
	return append([]pushdapi.Incident{}, covered...)
}
