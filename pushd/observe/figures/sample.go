package figures

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
)

// Sample is a node at one moment. It is read-only once taken.
type Sample struct {
	pushdapi.Stats
	Mono          time.Duration // by a clock that is never set
	Started       time.Time     // of the node
	Delays, Turns hist.Log      // of deliveries and of turns of all loops, since the start
	Handshakes    tlsconn.Totals
	Usage         unix.Rusage
	Go            *prom.Go
	Recorder      pushdapi.RecState
	Tees          pushdapi.Tap  // of all tees since the start
	LinkTotals    pushdapi.Link // the counters of all links since the start, including closed links
	TLSOwn        int64         // connections with tls.own_records
	TLSOwnFailed  uint64        // and those since the start that should have had them

	AppService map[string]*pushdapi.Service // by application

	tlsRejected, authRejected pushdapi.Windows // see rejections
	guardDrops                pushdapi.Windows // see GuardFigures

	kernel []int64 // as the sources read them
	ended  bool    // loops have, with the node: what they knew before is the last to be known
}

// Config is where samples come from.
type Config struct {
	// Node fills in what the node knows. Loops that do not answer before ctx is
	// done are silent.
	Node func(ctx context.Context, s *Sample)
	// Check completes the problems of a finished sample, one call at a time; it may be nil.
	Check func(*pushdapi.Stats)
	// Proc and Blocks are /proc and /sys/block, in tests others.
	Proc, Blocks string
}

// Taker takes samples. Any goroutine may ask.
type Taker struct {
	c         Config
	began     time.Time
	catalogue []Figure // static after New

	last    atomic.Pointer[Sample]
	still   standstill
	mu      sync.Mutex // held while a sample is taken
	asked   time.Time  // when last was begun
	kernel  []*source
	open    bool
	buf     []byte
	process usage
}

// askTimeout is how long a loop may take to answer before it counts as silent.
const askTimeout = 500 * time.Millisecond

// New makes a taker; nothing is read yet.
func New(c Config) *Taker {
	if c.Proc == "" {
		c.Proc, c.Blocks = "/proc", "/sys/block"
	}
	t := &Taker{c: c, began: time.Now(), kernel: kernelSources(runtime.NumCPU(), disks(c.Blocks)), buf: make([]byte, 16<<10)}
	t.catalogue = node()
	at := 0
	for _, k := range t.kernel {
		for _, f := range k.figures {
			i := at
			f.Get = func(s *Sample) float64 {
				if i >= len(s.kernel) {
					return math.NaN()
				}
				return f.loaded(s.kernel[i])
			}
			t.catalogue = append(t.catalogue, f)
			at++
		}
	}
	t.catalogue = append(t.catalogue, appendix()...)
	return t
}

// Close closes the files of the kernel; who asks afterwards opens them again.
func (t *Taker) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.kernel {
		k.close()
	}
	t.open = false
}

// Second returns the sample of this second of the clock. Whoever asks first has
// it taken, so the loops are asked once for all.
func (t *Taker) Second(ctx context.Context) *Sample {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.last.Load(); s != nil && s.At.Unix() == time.Now().Unix() {
		return s
	}
	return t.take(ctx, false)
}

// Now returns a sample that was begun after the call, for who has just done
// something and wants to see it. weigh has the kernel add up page tables, if
// that was not done in the last seconds.
func (t *Taker) Now(ctx context.Context, weigh bool) *Sample {
	asked := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.asked.After(asked) {
		return t.last.Load()
	}
	return t.take(ctx, weigh)
}

// Mono is a time by the clock of samples that is never set.
func (t *Taker) Mono(now time.Time) time.Duration { return now.Sub(t.began) }

func (t *Taker) take(ctx context.Context, weigh bool) *Sample {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	now := time.Now()
	s := &Sample{Mono: t.Mono(now), Go: prom.ReadGo()}
	s.At = now
	t.readKernel(s)
	t.c.Node(ctx, s)
	s.Process.StandstillSeconds, s.Process.StandstillMax, s.Process.StandstillPercent = t.still.read()
	t.process.fill(s, weigh)
	if t.c.Check != nil {
		t.c.Check(&s.Stats)
	}
	s.Figures = guarded(t.catalogue, s)
	if t.last.Load() == nil || !s.ended {
		t.last.Store(s)
		t.asked = now
	}
	return s
}

// Last returns the last sample without any waiting, nil before the first.
func (t *Taker) Last() *Sample { return t.last.Load() }

func (t *Taker) readKernel(s *Sample) {
	for _, k := range t.kernel {
		if !t.open {
			k.open(t.c.Proc)
		}
		from := len(s.kernel)
		s.kernel = append(s.kernel, make([]int64, len(k.figures))...)
		k.read(&t.buf, s.kernel[from:])
	}
	t.open = true
}

// Gap is a file of the kernel that cannot be read, and why.
type Gap struct {
	Path, Why string // Path is below /proc
	Fields    []string
}

// Gaps lists them as of the last sample.
func (t *Taker) Gaps() (all []Gap) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.kernel {
		if k.why != "" {
			g := Gap{Path: k.path, Why: k.why}
			for _, f := range k.figures {
				g.Fields = append(g.Fields, f.Name)
			}
			all = append(all, g)
		}
	}
	return all
}

// Fields are what records hold of a sample.
func (t *Taker) Fields() (all []record.Field) {
	for _, f := range t.catalogue {
		if !f.Live {
			f.Name = recorded(f.Name)
			all = append(all, f.Field)
		}
	}
	return all
}

// AppendixFields is the number of fields at the end of Fields that follow those of the kernel.
func AppendixFields() int {
	return len(slices.DeleteFunc(appendix(), func(f Figure) bool { return f.Live }))
}

// Row puts the fields of a sample into v, which has room for them. before is
// that of the row before, nil for none.
func (t *Taker) Row(now, before *Sample, v []int64) {
	i := 0
	for k := range t.catalogue {
		f := &t.catalogue[k]
		if f.Live {
			continue
		}
		n := math.NaN()
		switch {
		case f.ofLoops && len(now.SilentLoop) > 0:
		case f.Span != nil:
			n = f.Span(now, before)
		default:
			n = f.Get(now)
		}
		v[i] = f.stored(n)
		i++
	}
}

// Line sums a node up in one line, for systemctl status.
func (s *Sample) Line() string {
	state := s.State
	if s.Shadow {
		state += " as a shadow"
	}
	parts := []string{state + " on " + strings.Join(s.Clients, " "),
		units.Plural(s.Connections.Total, "connection"), fmt.Sprintf("%.0f messages/s", s.Published.S10)}
	if s.Queued.Messages > 0 {
		parts = append(parts, fmt.Sprintf("%d queued", s.Queued.Messages))
	}
	if len(s.SilentLoop) > 0 {
		parts = append(parts, fmt.Sprintf("%d loops silent", len(s.SilentLoop)))
	}
	return strings.Join(append(parts, "knobs "+s.Knobs()), ", ")
}
