package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// startMax is how long a server may take to read its streams.
const startMax = time.Minute

// payloadMax is the largest frame that the server takes.
const payloadMax = 8 << 20

func (e *Engine) serve(ctx context.Context) error {
	o, err := e.options(ctx)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	s, err := server.NewServer(o)
	if err != nil {
		return fmt.Errorf("engine: %w", err)
	}
	failed := make(chan error, 1)
	s.SetLoggerV2(&replayLogger{&logger{&e.cfg, failed, &e.writeError}, s}, false, false, false)
	ready := make(chan bool, 1)
	starting, cancel := context.WithCancel(ctx)
	defer cancel()
	if store := e.cfg.Store; store != nil && store.Opening != nil {
		store.Opening()
	}
	var existing []string // the streams of a replica
	if store := e.cfg.Store; store != nil && store.Copies != "" {
		for _, config := range store.Format.StreamConfigs(o.StoreDir) {
			existing = append(existing, config.Name)
		}
	}
	go func() { // ends with the start
		s.Start()
		ready <- awaitReady(starting, s)
	}()
	select {
	case err = <-failed:
		err = e.explainStart(err, o.StoreDir)
	case ok := <-ready:
		if ok {
			e.server, e.running = s, o.Clone() // which the server does not share
			if o.JetStream {
				e.tasks.Go(func() { e.settle(o.StoreDir) })
				e.tasks.Go(func() { e.watchRoom(o.StoreDir) })
				e.tasks.Go(func() { e.watchDisk(o.StoreDir) })
				e.tasks.Go(func() { e.scrub(o.StoreDir) })
				e.tasks.Go(e.keepCachesLimited)
				if login, ok := o.CustomClientAuthentication.(*systemLogin); ok {
					e.tasks.Go(func() { e.replaceLost(login) })
					e.tasks.Go(func() { e.watchOpening(o.StoreDir, existing) })
					if err := e.answerCapacity(); err != nil {
						e.cfg.Log.Warn("cannot tell other nodes the size of this replica's disk, so the store cannot grow", "err", err)
					}
				}
				if e.cfg.Store.Copies == "" {
					e.tasks.Go(e.keepCheckpoints)
					if err := e.watchPurges(); err != nil {
						e.cfg.Log.Warn("cannot watch for purges; a crash during an erasure or restore may be reported as damage", "err", err)
					}
				} else if err := errors.Join(e.answerDamage(), e.answerAbsent(), e.answerPosition()); err != nil {
					e.cfg.Log.Warn("cannot respond when other replicas ask whether this replica is damaged or complete", "err", err)
				}
				if e.cfg.Store.Copies == "" && o.SyncAlways {
					if err := e.answerDeletions(); err != nil {
						e.cfg.Log.Warn("cannot delete stored messages together, so each deletion syncs the disk", "err", err)
					}
				}
				if e.cfg.Store.Brings() {
					e.bringing.Store(true)
					e.tasks.Go(func() { e.bring(e.cfg.Store.Brought) })
				}
			}
			return nil
		}
		err = cmp.Or(ctx.Err(), errors.New("the embedded NATS server was not ready within a minute"))
	}
	s.Shutdown()
	return fmt.Errorf("engine: %w", err)
}

// awaitReady waits until a server accepts connections, for at most startMax. ReadyForConnections cannot be
// cancelled, so a single call would keep polling a server that has failed to start.
func awaitReady(ctx context.Context, s *server.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	for ctx.Err() == nil {
		if s.ReadyForConnections(100 * time.Millisecond) {
			return true
		}
	}
	return false
}

func (e *Engine) options(ctx context.Context) (*server.Options, error) {
	o := &server.Options{
		ServerName: e.cfg.Node, DontListen: e.cfg.Listen == "", NoSigs: true, MaxPayload: payloadMax,
		PingInterval: idlePingEvery, MaxPingsOut: pingsOut, DisableJetStreamBanner: true,
	}
	if !o.DontListen {
		if e.keys == nil {
			return nil, errors.New("the embedded NATS server needs the fleet secret to accept connections")
		}
		host, port, err := net.SplitHostPort(e.cfg.Listen)
		if err != nil {
			return nil, err
		}
		o.Host, o.Port = host, server.RANDOM_PORT
		if n, err := strconv.Atoi(port); err == nil && n > 0 {
			o.Port = n
		}
		o.TLSConfig, o.TLSHandshakeFirst, o.TLSTimeout = e.keys.tls(), true, handshakeMax.Seconds()
	}
	if e.cfg.Store != nil {
		return o, e.keep(ctx, o)
	}
	return o, nil
}

// logger writes what the server says into the log of the node, a step lower: it calls
// an error what happens whenever another node restarts.
type logger struct {
	cfg        *Config
	failed     chan<- error
	writeError *atomic.Bool
}

func (l *logger) Noticef(format string, v ...any) { l.cfg.Log.Debug("engine: " + say(format, v)) }
func (l *logger) Debugf(string, ...any)           {}
func (l *logger) Tracef(string, ...any)           {}

func (l *logger) Errorf(format string, v ...any) {
	if l.cfg.Store != nil && l.cfg.Store.Format.IsWriteError(format) {
		l.writeError.Store(true)
	}
	l.cfg.Log.Warn("engine: " + say(format, v))
}

func (l *logger) Warnf(format string, v ...any) {
	if l.cfg.Store != nil {
		if err := l.cfg.Store.cutOff(say(format, v)); err != nil {
			l.cfg.Log.Error("stored data was lost, and clients get no gap because the loss cannot be recorded: check the disk", "err", err)
		}
	}
	if l.cfg.IgnoreWarning != nil && l.cfg.IgnoreWarning(format) {
		return
	}
	l.cfg.Log.Info("engine: " + say(format, v))
}

func (l *logger) Fatalf(format string, v ...any) {
	err := errors.New(say(format, v))
	for _, arg := range v {
		if cause, ok := arg.(error); ok && errors.Is(cause, syscall.EADDRINUSE) {
			err = fmt.Errorf("%w: %w", ErrPortTaken, err)
		}
	}
	select {
	case l.failed <- err:
	default:
		l.cfg.Log.Error("engine: " + say(format, v))
	}
}

func say(format string, v []any) string { return strings.TrimSpace(fmt.Sprintf(format, v...)) }
