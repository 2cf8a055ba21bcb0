package experiment

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

// Recording is a Production that plays recorded traffic at its original speed, once.
type Recording struct {
	path  string
	files *teewire.Files

	mu     sync.Mutex
	work   teewire.Work
	sample float64
	conns  map[uint64]uint32 // their queued messages
	joined time.Time         // when the latest connection from before the recording was played
}

// NewRecording plays files from their present position. The caller closes them after the experiment.
func NewRecording(path string, files *teewire.Files) *Recording {
	return &Recording{path: path, files: files, work: files.Head.Work, sample: files.Head.Sample, conns: map[uint64]uint32{}}
}

func notRecorded(what string) error {
	return &pushdapi.Error{Status: http.StatusNotFound, Message: "a recording has no " + what}
}

// Addr implements Node.
func (r *Recording) Addr() string { return r.path }

// Stats implements Node.
func (r *Recording) Stats(ctx context.Context) (*pushdapi.Stats, error) {
	knobs, _ := r.Knobs(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &pushdapi.Stats{Node: r.files.Head.Node, At: time.Now(), Work: r.work, Tap: &pushdapi.Tap{}}
	s.Version, _, _ = strings.Cut(r.files.Head.Build, " ")
	s.Connections.Total = r.work.Connections
	s.UptimeSeconds = time.Since(r.files.Head.Wall).Seconds()
	for _, queued := range r.conns {
		s.Queued.Level.S1 += float64(queued)
	}
	if r.work.Replicas > 0 {
		s.Inbox = &pushdapi.Inbox{}
	}
	for _, k := range knobs {
		name, ofApp := strings.CutPrefix(k.Name, "app.")
		if name, ok := strings.CutSuffix(name, ".conns_max"); ok && ofApp {
			s.Apps = append(s.Apps, pushdapi.App{Name: name})
		}
	}
	return s, nil
}

// Knobs implements Node. Recordings of releases up to 0.7.0 have none.
func (r *Recording) Knobs(context.Context) (knobs []pushdapi.Knob, _ error) {
	for line := range strings.SplitSeq(r.files.Head.Knobs, "\n") {
		if f := strings.Split(line, "\t"); len(f) >= 4 {
			knobs = append(knobs, pushdapi.Knob{Name: f[0], Value: f[1], Default: f[2], Acts: f[3]})
		}
	}
	return knobs, nil
}

// Knob implements Node.
func (r *Recording) Knob(ctx context.Context, name string) (*pushdapi.Knob, error) {
	knobs, _ := r.Knobs(ctx)
	if k, ok := byName(knobs)[name]; ok {
		return &k, nil
	}
	return nil, notRecorded("knob " + name)
}

// SetKnob implements Node.
func (r *Recording) SetKnob(context.Context, string, pushdapi.KnobSet) (*pushdapi.KnobChange, error) {
	return nil, errors.ErrUnsupported
}

// Rec implements Node.
func (r *Recording) Rec(context.Context, pushdapi.RecQuery) (io.ReadCloser, error) {
	return nil, notRecorded("metrics")
}

// StopTeeID implements Production. The stream has no ID, and ends with its context.
func (r *Recording) StopTeeID(context.Context, string) error { return errors.ErrUnsupported }

// Tap implements Production.
func (r *Recording) Tap(context.Context) (*pushdapi.Tap, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &pushdapi.Tap{Active: true, Asked: r.files.Head.Sample, Sample: r.sample, Connections: int64(len(r.conns)),
		Joining: len(r.conns) == 0 || time.Since(r.joined) < time.Second}, nil
}

// Tee implements Production.
func (r *Recording) Tee(ctx context.Context, _ pushdapi.TeeQuery) (*pushdapi.TeeStream, error) {
	p := &playback{Recording: r, ctx: ctx, rest: []byte(teewire.Magic), began: time.Now()}
	return &pushdapi.TeeStream{ReadCloser: io.NopCloser(p)}, nil
}

// playback is a stream that releases each batch at the time of its first record.
type playback struct {
	*Recording
	ctx    context.Context
	began  time.Time
	origin int64 // the node's clock at began
	rest   []byte
}

func (p *playback) Read(b []byte) (int, error) {
	if len(p.rest) == 0 {
		batch, err := p.files.NextBatch()
		if err != nil {
			return 0, err
		}
		at := p.observe(batch)
		select {
		case <-p.ctx.Done():
			return 0, p.ctx.Err()
		case <-time.After(time.Duration(at-p.origin) - time.Since(p.began)):
		}
		p.rest = batch
	}
	n := copy(b, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

// observe updates what the node would report after a batch, and returns the batch's earliest time.
func (p *playback) observe(batch []byte) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	records := teewire.NewReader(&oneBatch{batch})
	kind, first, err := records.Next()
	for ; err == nil; kind, _, err = records.Next() { // the drivers report a damaged batch
		switch kind {
		case teewire.KindHead:
			p.origin = records.Head.Mono
		case teewire.KindOpen:
			p.conns[records.Open.Conn] = records.Open.Queued
			if records.Open.Joined {
				p.joined = time.Now()
			}
		case teewire.KindOut:
			if _, open := p.conns[records.Out.Conn]; open {
				p.conns[records.Out.Conn] = records.Out.Queued
			}
		case teewire.KindClose:
			delete(p.conns, records.Close.Conn)
		case teewire.KindTorn:
			delete(p.conns, records.Torn.Conn)
		case teewire.KindCount:
			p.work = cmp.Or(records.Count.Work, p.work)
			p.sample = records.Count.Sample
		}
	}
	return first
}

type oneBatch struct{ batch []byte }

// NextBatch implements teewire.Batches.
func (o *oneBatch) NextBatch() ([]byte, error) {
	batch := o.batch
	if batch == nil {
		return nil, io.EOF
	}
	o.batch = nil
	return batch, nil
}

// recorded reports whether the traffic comes from a recording.
func (e *experiment) recorded() bool {
	_, is := e.o.Production.(*Recording)
	return is
}
