package timeline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// FileName is the name of the history in a state directory.
const FileName = "timeline.json"

const (
	format     = 1
	perKindMax = 250 // a limit per kind keeps a flapping link from evicting upgrades
	textMax    = 300 // bytes of each text of an event
	stepMin    = time.Second
	saveEvery  = time.Second
	retryEvery = 10 * time.Second
)

// file is the stored form of a history.
type file struct {
	Format int       `json:"format"`
	From   time.Time `json:"from"`
	Events []Event   `json:"events"`
}

// Log is the bounded history of one process. It is safe for concurrent use, and only Open and
// Close wait for the disk.
type Log struct {
	log   *slog.Logger
	dirty chan struct{}
	stop  chan struct{}
	saver sync.WaitGroup

	mu      sync.Mutex
	state   file
	checked time.Time // when the clock was last read; it has a monotonic reading
	failing string
	closed  bool
}

// NewLog returns a log that keeps its events in memory until Open.
func NewLog(log *slog.Logger) *Log {
	now := time.Now()
	return &Log{log: log, dirty: make(chan struct{}, 1), stop: make(chan struct{}), checked: now, state: file{Format: format, From: now.Round(0)}}
}

// Open loads the history of earlier processes from dir, and saves all changes there until Close.
// It reports a failure in the log and in History.Failing, because a process must run without its
// history. A damaged file is replaced. A file of a newer format is left as it is.
func (l *Log) Open(dir string) {
	path := filepath.Join(dir, FileName)
	var old file
	data, err := os.ReadFile(path)
	if err == nil {
		old, err = decode(data)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return
	case old.Format > format:
		l.failing = fmt.Sprintf("%s has format %d, and this build reads format %d; upgrade, or remove the file", path, old.Format, format)
		l.log.Warn("the timeline will not be saved", "err", l.failing)
		return
	case err == nil:
		recent := l.state.Events
		l.state.From, l.state.Events = old.From, nil
		for _, e := range append(old.Events, recent...) {
			l.insert(e)
		}
	case !errors.Is(err, fs.ErrNotExist):
		l.log.Warn("cannot read the timeline; starting a new one", "file", path, "err", err)
	}
	l.saver.Go(func() { l.keepSaved(path) }) // ended by Close
}

func decode(data []byte) (f file, err error) {
	if err = json.Unmarshal(data, &f); err == nil && f.Format < 1 {
		err = errors.New("the file has no format version")
	}
	return f, err
}

// Close saves the pending events. Later events stay in memory.
func (l *Log) Close() {
	l.mu.Lock()
	if !l.closed {
		l.closed = true
		close(l.stop)
	}
	l.mu.Unlock()
	l.saver.Wait()
}

// Add records an event, at the current time unless it has a time.
func (l *Log) Add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := l.now(); e.At.IsZero() {
		e.At = now
	}
	l.insert(e)
	l.changed()
}

// Last returns the latest event of any of the kinds, or the zero Event.
func (l *Log) Last(kinds ...string) Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range slices.Backward(l.state.Events) {
		if slices.Contains(kinds, e.Kind) {
			return e
		}
	}
	return Event{}
}

// History returns the events that are at most maxAge old.
func (l *Log) History(maxAge time.Duration) History {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := History{Now: l.now(), From: l.state.From, Events: []Event{}, Failing: l.failing}
	for _, e := range l.state.Events {
		if h.Now.Sub(e.At) <= maxAge {
			h.Events = append(h.Events, e)
		}
	}
	slices.SortStableFunc(h.Events, func(a, b Event) int { return a.At.Compare(b.At) })
	return h
}

// CheckClock records a step of the wall clock. Call it every second, so that the event has the right time.
func (l *Log) CheckClock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now()
}

// now returns the wall time, after it has accounted for a step of the clock.
func (l *Log) now() time.Time {
	now := time.Now()
	wall := now.Round(0)
	l.stepped(wall, wall.Sub(l.checked.Round(0))-now.Sub(l.checked))
	l.checked = now
	return wall
}

// stepped moves all events with the clock. They keep their age, so a reader can correct all of
// them by the clock's current offset.
func (l *Log) stepped(now time.Time, step time.Duration) {
	if step.Abs() < stepMin {
		return
	}
	l.state.From = l.state.From.Add(step)
	for i := range l.state.Events {
		l.state.Events[i].At = l.state.Events[i].At.Add(step)
	}
	direction := "forward"
	if step < 0 {
		direction = "back"
	}
	l.insert(Event{At: now, Kind: KindClock, Text: fmt.Sprintf("the clock was set %s by %s", direction, units.Seconds(step.Abs().Seconds()))})
	l.changed()
}

// insert appends an event, and evicts the oldest of its kind at the limit.
func (l *Log) insert(e Event) {
	e.At, e.Text, e.Detail, e.By = e.At.Round(0), clip(e.Text), clip(e.Detail), clip(e.By)
	s := &l.state
	oldest, count := 0, 0
	for i := len(s.Events) - 1; i >= 0; i-- {
		if s.Events[i].Kind == e.Kind {
			oldest, count = i, count+1
		}
	}
	if count >= perKindMax {
		if at := s.Events[oldest].At; at.After(s.From) {
			s.From = at
		}
		s.Events = slices.Delete(s.Events, oldest, oldest+1)
	}
	s.Events = append(s.Events, e)
}

func clip(text string) string {
	if len(text) <= textMax {
		return text
	}
	return strings.ToValidUTF8(text[:textMax-len("…")], "") + "…"
}

func (l *Log) changed() {
	select {
	case l.dirty <- struct{}{}:
	default:
	}
}

// keepSaved rewrites the file after changes, at most once a second and once more at the end.
func (l *Log) keepSaved(path string) {
	defer func() {
		if len(l.dirty) > 0 {
			l.save(path)
		}
	}()
	for {
		select {
		case <-l.stop:
			return
		case <-l.dirty:
		}
		pause := saveEvery
		if !l.save(path) {
			pause = retryEvery
			l.changed()
		}
		select {
		case <-l.stop:
			return
		case <-time.After(pause):
		}
	}
}

func (l *Log) save(path string) (ok bool) {
	l.mu.Lock()
	data, err := json.Marshal(&l.state)
	l.mu.Unlock()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = durable.WriteFile(path, data, 0o600)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.failing = ""
		return true
	}
	if l.failing == "" {
		l.log.Warn("cannot save the timeline; check the state directory and its disk", "err", err)
	}
	l.failing = err.Error()
	return false
}
