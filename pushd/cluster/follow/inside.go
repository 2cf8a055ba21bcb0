package follow

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/metrics/prom"
)

// Member is a keeper inside the node.
type Member interface {
	APIAddr() string
	Metrics(*prom.Page)
	Stop(ctx context.Context) error
}

// insideRetry is how long the node waits before it opens its member again.
const insideRetry = 10 * time.Second

// Inside is the member of a node without keepers. State that cannot be read
// does not keep a gateway from serving: it obeys what it last held, and tries
// again.
type Inside struct {
	open func() (Member, error)
	log  *slog.Logger

	stop  chan struct{} // closed by End
	tries sync.WaitGroup

	why    string // it is not there; used by Start, then by retry
	mu     sync.Mutex
	member Member
}

// NewInside returns a member that Start opens.
func NewInside(open func() (Member, error), log *slog.Logger) *Inside {
	return &Inside{open: open, log: log, stop: make(chan struct{})}
}

// Start opens the member. The error is one that the operator must settle, and
// ends with how.
func (i *Inside) Start() error {
	err := i.try()
	if err == nil {
		return nil
	}
	if sentence := insideTrouble(err); sentence != "" {
		return fmt.Errorf("embedded keeper: %w; %s", err, sentence)
	}
	i.note(err)
	i.tries.Go(i.retry) // ended by End
	return nil
}

// try opens the member once.
func (i *Inside) try() error {
	m, err := i.open()
	if err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.member = m
	return nil
}

// note logs each new reason why the member does not open.
func (i *Inside) note(err error) {
	if text := err.Error(); text != i.why {
		i.why = text
		i.log.Error("cannot start the embedded keeper; knobs keep their last values and cannot be set for the fleet", "err", err, "again_every", insideRetry.String())
	}
}

func (i *Inside) retry() {
	tick := time.NewTicker(insideRetry)
	defer tick.Stop()
	for {
		select {
		case <-i.stop:
			return
		case <-tick.C:
			err := i.try()
			if err == nil {
				i.log.Info("embedded keeper started")
				return
			}
			i.note(err)
		}
	}
}

// Addr is where the member's API is; "" while it is not open.
func (i *Inside) Addr() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.member == nil {
		return ""
	}
	return i.member.APIAddr()
}

// Metrics writes what the member tells; nothing while it is not open.
func (i *Inside) Metrics(p *prom.Page) {
	i.mu.Lock()
	m := i.member
	i.mu.Unlock()
	if m != nil {
		m.Metrics(p)
	}
}

// End closes the member; it is called once.
func (i *Inside) End(ctx context.Context) error {
	close(i.stop)
	i.tries.Wait()
	i.mu.Lock()
	m := i.member
	i.member = nil
	i.mu.Unlock()
	if m == nil {
		return nil
	}
	return m.Stop(ctx)
}

// insideTrouble says what to do about an error that waiting does not settle;
// "" for others, such as state that cannot be read.
func insideTrouble(err error) string {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return "is another pushd or keeper on this machine? Join it with --keeper 127.0.0.1:7410, choose other addresses with --keeper-api and --keeper-raft, or run with --keeper off"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "choose an address of this machine with --keeper-api and --keeper-raft"
	case errors.Is(err, syscall.EWOULDBLOCK):
		return "is another pushd on this machine? Join it with --keeper 127.0.0.1:7410, or choose another directory with --state-dir"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return "give pushd write access, choose other paths with --state-dir and --keeper-socket, or run with --keeper off"
	}
	return ""
}
