package drive

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// mono is where the clock of the pretended production stands at the start.
const mono = int64(1e15)

// feed is mirrored traffic that a test makes up, as a stream of batches.
type feed struct {
	t      testing.TB
	start  time.Time
	ch     chan []byte
	closed sync.Once
	wrote  map[string]uint64 // records by kind
}

func newFeed(t testing.TB) *feed {
	f := &feed{t: t, start: time.Now(), ch: make(chan []byte, 1<<12), wrote: map[string]uint64{}}
	t.Cleanup(f.end)
	f.batch(0, func(b *teewire.Batch) {
		b.Head(&teewire.Head{Version: teewire.Version, Node: "prod", Build: "test", Wall: f.start, Mono: mono, Sample: 100})
	}, teewire.KindHead)
	return f
}

// NextBatch implements teewire.Batches.
func (f *feed) NextBatch() ([]byte, error) {
	b, ok := <-f.ch
	if !ok {
		return nil, io.EOF
	}
	return b, nil
}

func (f *feed) end() { f.closed.Do(func() { close(f.ch) }) }

// now is the time on the pretended production's clock.
func (f *feed) now() int64 { return mono + int64(time.Since(f.start)) }

func (f *feed) batch(source uint32, fill func(*teewire.Batch), kinds ...teewire.Kind) {
	b := teewire.Batch{Source: source}
	fill(&b)
	if b.Records() != len(kinds) {
		f.t.Fatalf("%d records of %d kinds", b.Records(), len(kinds))
	}
	for _, k := range kinds {
		f.wrote[k.String()]++
	}
	f.ch <- bytes.Clone(b.Seal())
}

func (f *feed) open(o teewire.Open) {
	if o.At == 0 {
		o.At = f.now()
	}
	if o.Proto == push.ProtoNone {
		o.Proto = push.ProtoWS
	}
	f.batch(1, func(b *teewire.Batch) { b.Open(&o) }, teewire.KindOpen)
}

func (f *feed) in(conn uint64, cmd string) {
	f.batch(1, func(b *teewire.Batch) { b.In(f.now(), conn, []byte(cmd)) }, teewire.KindIn)
}

func (f *feed) out(o teewire.Out) {
	o.At = f.now()
	f.batch(1, func(b *teewire.Batch) { b.Out(&o) }, teewire.KindOut)
}

func (f *feed) close(conn uint64, why push.CloseReason) {
	f.batch(1, func(b *teewire.Batch) { b.Close(&teewire.Close{At: f.now(), Conn: conn, Reason: why}) }, teewire.KindClose)
}

func (f *feed) torn(o teewire.Torn) {
	o.At = f.now()
	f.batch(1, func(b *teewire.Batch) { b.Torn(&o) }, teewire.KindTorn)
}

func (f *feed) publish(m teewire.Message) {
	if m.At == 0 {
		m.At = f.now()
	}
	f.batch(2, func(b *teewire.Batch) { b.Publish(&m) }, teewire.KindPublish)
}

func (f *feed) to(user, data string) {
	f.publish(teewire.Message{User: []byte(user), Data: []byte(data)})
}

func (f *feed) stop() {
	f.batch(0, func(b *teewire.Batch) { b.End(&teewire.End{At: f.now(), Reason: "stopped"}) }, teewire.KindEnd)
	f.end()
}

func exact(t testing.TB, c *Counts) {
	t.Helper()
	for k := teewire.KindHead; k < teewire.KindLimit; k++ {
		name := k.String()
		sum := c.Replayed[name] + c.Pending[name]
		for _, n := range c.Dropped[name] {
			sum += n
		}
		if sum != c.Read[name] {
			t.Fatalf("%s: read %d, replayed %d, dropped %v, pending %d", name, c.Read[name], c.Replayed[name], c.Dropped[name], c.Pending[name])
		}
	}
}
