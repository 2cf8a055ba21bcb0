// Package apps keeps the products that share a node from harming each other. An application
// owns the users and groups whose names begin with its own and a colon, so that a connection,
// a message, a token or something stored says whose it is without a field for that.
package apps

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

// Max bounds the applications of a node.
const Max = 100

// Set is the applications of a node. Its copies share them, and the zero value has none.
type Set struct{ t *table }

type table struct {
	registry *knob.Registry
	now      atomic.Pointer[version]
}

// version is never changed. A removed application keeps its ID and its knobs, because connections refer to it.
type version struct{ active, byID []*App }

// App is one of them. All of it may be used from any goroutine.
type App struct {
	Name        string
	ID          uint8 // from 1
	ConnsMax    *knob.Int
	QueueBytes  *knob.Int
	Publish, Up Pace

	Conns           atomic.Int64
	Published       atomic.Uint64 // unlike the charges of Publish, without the messages that were refused later
	Delivered, Full atomic.Uint64
	droppedBy       [push.DropReasonCount]atomic.Uint64

	mu      sync.Mutex
	out     decay.Rate
	counted uint64
}

// Check says what is wrong with the names of applications.
func Check(names []string) error {
	for i, name := range names {
		switch {
		case !configitem.IsAppName(name):
			return fmt.Errorf("%.40q is not a valid application name: use up to 32 characters (lower-case letters, digits or underscores), starting with a letter", name)
		case slices.Contains(names[:i], name):
			return fmt.Errorf("%s is given twice: remove one", name)
		case i == Max:
			return fmt.Errorf("%d applications are configured, but a node supports at most %d", len(names), Max)
		}
	}
	return nil
}

// New declares the knobs of applications whose names were checked.
func New(r *knob.Registry, names []string) Set {
	s := Set{&table{registry: r}}
	s.t.now.Store(&version{})
	s.Replace(names)
	return s
}

// Fits returns why Replace cannot take the names.
func (s Set) Fits(names []string) error {
	byID := s.t.now.Load().byID
	known := len(byID)
	for _, name := range names {
		if find(byID, name) == nil {
			known++
		}
	}
	if known > math.MaxUint8 {
		return fmt.Errorf("a process can track at most %d applications, including removed ones: run pushctl upgrade to start a new process", math.MaxUint8)
	}
	return Check(names)
}

// Replace makes these the applications, and declares the knobs of new ones. One goroutine at a time may call it.
func (s Set) Replace(names []string) {
	next := &version{byID: slices.Clone(s.t.now.Load().byID)}
	for _, name := range names {
		if find(next.byID, name) == nil {
			if len(next.byID) == math.MaxUint8 { // only if two lists that each fit change at once
				continue
			}
			next.byID = append(next.byID, declare(s.t.registry, name, uint8(len(next.byID)+1)))
		}
		next.active = append(next.active, find(next.byID, name))
	}
	s.t.now.Store(next)
}

// All returns the applications. The slice must not be changed.
func (s Set) All() []*App {
	if s.t == nil {
		return nil
	}
	return s.t.now.Load().active
}

// Any reports whether there is an application.
func (s Set) Any() bool { return len(s.All()) > 0 }

func find(all []*App, name string) *App {
	for _, a := range all {
		if a.Name == name {
			return a
		}
	}
	return nil
}

func declare(r *knob.Registry, name string, id uint8) *App {
	k := configitem.NewAppKnobs(r, name)
	return &App{Name: name, ID: id, ConnsMax: k.Conns, QueueBytes: k.QueueBytes, Publish: Pace{Max: k.PublishRate}, Up: Pace{Max: k.UpRate}}
}

// Of is the application that owns a user or a group; nil for none.
func (s Set) Of(name string) *App {
	if owner, _, ok := strings.Cut(name, ":"); ok {
		return find(s.All(), owner)
	}
	return nil
}

// At is the application of an ID; nil for 0.
func (s Set) At(id uint8) *App {
	if id == 0 {
		return nil
	}
	return s.t.now.Load().byID[id-1]
}

// Drop counts a message that a queue has dropped.
func (a *App) Drop(why push.DropReason) { a.droppedBy[why].Add(1) }

// DroppedBy returns the drops by reason.
func (a *App) DroppedBy() map[string]uint64 {
	all := map[string]uint64{}
	for why := range push.DropReasonCount {
		if n := a.droppedBy[why].Load(); n > 0 {
			all[why.String()] = n
		}
	}
	return all
}

// Figures are those of now, by a clock of ms.
func (a *App) Figures(now uint32) pushdapi.App {
	a.mu.Lock()
	defer a.mu.Unlock()
	delivered := a.Delivered.Load()
	a.out.Spread(now, delivered-a.counted)
	a.counted = delivered
	out := a.out.Read(now)
	var dropped uint64
	for why := range a.droppedBy {
		dropped += a.droppedBy[why].Load()
	}
	return pushdapi.App{Name: a.Name, Connections: a.Conns.Load(), Published: a.Published.Load(), Up: a.Up.taken.Load(),
		Delivered: delivered, Out: pushdapi.Windows{S1: out[0], S10: out[1], S100: out[2]}, Dropped: dropped,
		RefusedBy: map[string]uint64{"conns_max": a.Full.Load(), "publish_rate_max": a.Publish.refused.Load(), "up_rate_max": a.Up.refused.Load()}}
}

// Pace lets so many through a second. It may run into debt, so that one message to more users
// than that is taken too, and those after it are refused for longer.
type Pace struct {
	Max *knob.Int

	taken, refused atomic.Uint64

	mu   sync.Mutex
	used float64
	at   int64
}

// Open tells whether there is room, at a clock of ns, and counts a no.
func (p *Pace) Open(now int64) bool {
	rate := float64(p.Max.Get())
	if rate == 0 {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now > p.at {
		p.used, p.at = max(0, p.used-rate*float64(now-p.at)/1e9), now
	}
	if p.used+1 > rate {
		p.refused.Add(1)
		return false
	}
	return true
}

// Take counts one for which there was room.
func (p *Pace) Take() {
	if p.taken.Add(1); p.Max.Get() > 0 {
		p.mu.Lock()
		p.used++
		p.mu.Unlock()
	}
}
