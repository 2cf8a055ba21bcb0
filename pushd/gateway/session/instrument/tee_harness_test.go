package instrument_test

import (
	"bytes"
	"context"
	"io"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
)

// teeSink is a reader of a tee in memory.
type teeSink struct {
	head chan struct{} // closed when the head has come
	free chan struct{} // closed when it takes more than that

	mu     sync.Mutex
	buf    bytes.Buffer
	writes int
}

func (s *teeSink) Write(b []byte) error {
	s.mu.Lock()
	s.writes++
	n := s.writes
	s.mu.Unlock()
	if n > 2 {
		<-s.free
	}
	s.mu.Lock()
	s.buf.Write(b)
	s.mu.Unlock()
	if n == 2 {
		close(s.head)
	}
	return nil
}

// mirrored is what a tee brought.
type mirrored struct {
	log   []string // kinds, in the order of the loop
	opens []teewire.Open
	ins   []string
	outs  []teewire.Out
	close []teewire.Close
	torn  []teewire.Torn
	count teewire.Count
	end   teewire.End
}

// tee begins a tee, and returns when all open connections have joined. end ends
// it; stuck says that nothing is taken before that.
func tee(r *sessiontest.Rig, o tap.Options, stuck bool) (end func() *mirrored) {
	r.T.Helper()
	s := &teeSink{head: make(chan struct{}), free: make(chan struct{})}
	if !stuck {
		close(s.free)
	}
	ended := make(chan error, 1)
	go func() { ended <- r.Node.Meters.Tap.Run(context.Background(), o, s) }()
	<-s.head
	run := r.Node.Meters.Tap.State().Run
	if !stuck {
		r.Eventually("all have joined", func() bool { return r.Instruments.Tee.State().Run == run && r.Instruments.Tee.Idle() })
	}
	r.T.Cleanup(func() {
		if !stuck {
			return
		}
		select {
		case <-s.free:
		default:
			close(s.free)
		}
	})
	return func() *mirrored {
		r.T.Helper()
		r.Node.Meters.Tap.Stop(tap.EndStopped)
		if stuck {
			close(s.free)
		}
		if err := <-ended; err != nil {
			r.T.Fatal(err)
		}
		r.Eventually("no marks are left", func() bool {
			return r.Instruments.Tee.State().Run == 0 && !r.Instruments.Tee.HasMarks() && r.Instruments.Tee.Idle()
		})
		r.Do(func() {
			if n := r.Conns.Totals.Sampled; n != 0 {
				r.T.Errorf("%d are in the sample of no tee", n)
			}
		})
		return s.read(r)
	}
}

func (s *teeSink) read(r *sessiontest.Rig) *mirrored {
	r.T.Helper()
	m := &mirrored{}
	in := teewire.NewReader(teewire.NewStream(bytes.NewReader(s.buf.Bytes())))
	for {
		k, _, err := in.Next()
		if err == io.EOF {
			return m
		}
		if err != nil {
			r.T.Fatal(err)
		}
		if k != teewire.KindCount && in.Source == 1 {
			m.log = append(m.log, k.String())
		}
		switch k {
		case teewire.KindOpen:
			m.opens = append(m.opens, in.Open)
		case teewire.KindIn:
			m.ins = append(m.ins, string(in.In.Data))
		case teewire.KindOut:
			m.outs = append(m.outs, in.Out)
		case teewire.KindClose:
			m.close = append(m.close, in.Close)
		case teewire.KindTorn:
			m.torn = append(m.torn, in.Torn)
		case teewire.KindCount:
			m.count = in.Count
		case teewire.KindEnd:
			m.end = in.End
		}
	}
}

// frames and bytes are sums over all flushes.
func (m *mirrored) sums() (frames, bytes int) {
	for _, o := range m.outs {
		frames += int(o.Frames)
		bytes += int(o.Bytes)
	}
	return frames, bytes
}

// everybody is a tee of all.
func everybody() tap.Options {
	return tap.Options{Sample: 100, Redact: teewire.RedactOff, To: "test"}
}
