// Package selfprobe is a client of the node inside the node, which a watchdog
// asks whether the node still serves. It also has the checks that nodes make of each
// other's client listeners, and of the paths of messages and logins.
package selfprobe

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// Config is what a probe needs of its node.
type Config struct {
	API       *pushdapi.Client
	Listeners func() []*reactor.Listener // where clients come in
	Trusted   []netip.Prefix             // whose PROXY headers count
	SharePort bool                       // other processes listen there too
	LoopsOnly bool                       // the probe opens no connection
	Sessions  func(user string) []push.Handle
	Loops     *figures.Loops
	Figures   func(ctx context.Context, weigh bool) *figures.Sample
	Log       *slog.Logger
}

// Probe finds out whether a node serves: every loop must answer, and a message
// that is published over the admin socket must arrive at a connection that came
// in by a client address. The connection stays open from one check to the next,
// so it shows as one more, of the user pushd-probe-….
//
// A node that refuses is alive: full, draining, or with more clients at the
// door than it lets in. Only silence is death, because a restart sends all
// clients to the others at once.
type Probe struct {
	Config
	user  string
	token string

	mu     sync.Mutex // held while a check is under way
	conn   *conn      // nil: none now
	denied uint64     // clients, at the last excuse
	sent   uint64
	seen   uint64 // connections accepted by the node when the probe last came to nothing
}

// shareTries is how often the probe dials a shared port until the kernel
// brings it to this process, and shareWait how long one try may take.
const (
	shareTries = 16
	shareWait  = time.Second
)

// New returns a probe. Its node must know it by Verifier.
func New(c Config) *Probe {
	return &Probe{Config: c, user: push.ProbeUser + rand.Text()[:push.ProbeRandomLen], token: rand.Text()}
}

// User is whom the probe's connection is logged in as.
func (p *Probe) User() string { return p.user }

// Connected tells whether the last check left a connection open.
func (p *Probe) Connected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conn != nil
}

// Verifier is v that knows the probe, too.
func (p *Probe) Verifier(v auth.Verifier) auth.Verifier { return &verifier{v, p} }

// verifier knows the probe, whose token leaves the process by loopback
// only.
type verifier struct {
	auth.Verifier
	p *Probe
}

// Verify implements auth.Verifier.
func (v *verifier) Verify(token string, waited time.Duration) (auth.Identity, error) {
	if subtle.ConstantTimeCompare([]byte(token), []byte(v.p.token)) == 1 {
		return auth.Identity{Users: []string{v.p.user}}, nil
	}
	return v.Verifier.Verify(token, waited)
}

// Check returns why the node does not serve. It waits until ctx is done, which
// should have a deadline.
func (p *Probe) Check(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.askLoops(ctx); err != nil || p.LoopsOnly {
		return err
	}
	if p.conn == nil {
		if err := p.connect(ctx); err != nil || p.conn == nil {
			return err
		}
	}
	err := p.deliver(ctx)
	if err == nil || ctx.Err() != nil {
		return err
	}
	// The connection has ended, perhaps by a kick or a knob: once more with
	// another one.
	p.drop()
	if err := p.connect(ctx); err != nil || p.conn == nil {
		return err
	}
	return p.deliver(ctx)
}

// Close ends the probe's connection; a check under way must have been told to
// end.
func (p *Probe) Close(context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drop()
	return nil
}

func (p *Probe) drop() {
	if p.conn != nil {
		p.conn.close()
		p.conn = nil
	}
}

func (p *Probe) askLoops(ctx context.Context) error {
	for _, w := range p.Loops.All {
		if err := w.Do(ctx, func() {}); err != nil {
			return err
		}
	}
	return nil
}

// connect opens the probe's connection, or leaves it nil when there is none to
// be had and the node is not to blame.
func (p *Probe) connect(ctx context.Context) error {
	d, ok := p.dialer()
	if !ok {
		return nil
	}
	tries, wait := 1, time.Minute
	if p.SharePort {
		tries, wait = shareTries, shareWait
	}
	for range tries {
		err := p.try(ctx, d, wait)
		if p.conn != nil {
			return nil
		}
		if answered, ok := errors.AsType[*client.StatusError](err); ok {
			p.Log.Debug("the self-probe's connection was rejected", "status", answered.Code)
			return nil
		}
		if err != nil && tries == 1 {
			return p.excuse(err)
		}
	}
	return nil // the port is shared, and nothing came here: the loops have answered
}

// try dials once. Without an error and without a connection it came to another
// process.
func (p *Probe) try(ctx context.Context, d *dialer, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	c, err := d.dial(ctx, p.user, p.token)
	if err != nil {
		return err
	}
	if len(p.Sessions(p.user)) == 0 {
		c.close()
		return nil
	}
	p.conn = c
	return nil
}

// excuse says whether a connection that was not served is the node's fault. It
// is not while the node takes others, who may have come before. A node that was
// busy until now is thus only blamed by the next check.
func (p *Probe) excuse(err error) error {
	s := p.Figures(context.Background(), false)
	others := s.Totals.Accepted > p.seen+1 // one may be the probe's own
	p.seen = s.Totals.Accepted
	cut := s.ClosedBy[push.CloseDenied.String()] // before TLS, so without an answer
	refused := cut > p.denied
	p.denied = cut
	if others || refused || s.Connections.Total >= s.Connections.Max {
		return nil
	}
	return fmt.Errorf("the node does not serve client connections: %w", err)
}

// deliver publishes a message to the probe's connection and waits for it.
func (p *Probe) deliver(ctx context.Context) error {
	p.sent++
	r, err := p.API.Send(ctx, pushdapi.Send{User: p.user, Class: "volatile", Data: strconv.AppendUint(nil, p.sent, 10)})
	if _, ok := errors.AsType[*pushdapi.Error](err); ok {
		return nil // refused with a reason
	}
	switch {
	case err != nil:
		return fmt.Errorf("the server API is not responding: %w", err)
	case r.Absent > 0:
		return errors.New("the probe's connection was closed")
	case len(r.Dropped) > 0:
		return nil // with a reason
	}
	if err := p.conn.await(ctx, p.sent); err != nil {
		return fmt.Errorf("a published message did not arrive: %w", err)
	}
	return nil
}
