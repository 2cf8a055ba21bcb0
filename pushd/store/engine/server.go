package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// startMax is how long a server may take to read its streams.
const startMax = time.Minute

// payloadMax is the largest frame that the server takes.
const payloadMax = 8 << 20

// natsServer is the embedded server, with the locks that order its reloads and reports.
type natsServer struct {
	*server.Server // nil until it accepts connections
	files
	login      *systemLogin // nil without other replicas
	isolation  isolation
	writeError atomic.Bool // the server has logged a write error since its streams were opened
	// commits is held for reading while a stream may have records that await their sync.
	commits sync.RWMutex

	reloads   sync.Mutex
	running   *server.Options // under reloads
	reopening bool            // under reloads
}

func (e *Engine) serve(ctx context.Context) error {
	store := e.embedded.store
	o := e.serverOptions()
	var err error
	if store != nil {
		o.StoreDir, err = e.Integrity.checkClosed(ctx)
	}
	if err == nil && store != nil {
		err = e.Replica.configure(o)
	}
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	s, err := server.NewServer(o)
	if err != nil {
		return fmt.Errorf("engine: %w", err)
	}
	failed := make(chan error, 1)
	s.SetLoggerV2(&replayLogger{&logger{e.embedded.files, failed, &e.embedded.writeError}, s}, false, false, false)
	ready := make(chan bool, 1)
	starting, cancel := context.WithCancel(ctx)
	defer cancel()
	if store != nil && store.Opening != nil {
		store.Opening()
	}
	var existing []string // the streams of a replica
	if store != nil && store.Copies != "" {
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
		err = e.embedded.explainStart(err, o.StoreDir)
	case ok := <-ready:
		if ok {
			e.server.Store(s)
			e.embedded.Server = s
			e.embedded.running = o.Clone() // which the server does not share
			if store != nil {
				e.Integrity.start(&e.tasks, o.StoreDir, existing)
				e.Replica.start(&e.tasks, o.StoreDir)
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

// serverOptions are for a server that gets its clients from the port, which has checked their certificates.
func (t *Transport) serverOptions() *server.Options {
	o := &server.Options{
		ServerName: t.node, DontListen: true, NoSigs: true, MaxPayload: payloadMax,
		PingInterval: idlePingEvery, MaxPingsOut: pingsOut, DisableJetStreamBanner: true,
	}
	if t.keys != nil { // these clients insist that the server offers TLS
		o.TLSConfig, o.TLSTimeout = t.keys.tls(), handshakeMax.Seconds()
	}
	return o
}

// logger writes what the server says into the log of the node, a step lower: it calls
// an error what happens whenever another node restarts.
type logger struct {
	files
	failed     chan<- error
	writeError *atomic.Bool
}

func (l *logger) Noticef(format string, v ...any) { l.log.Debug("engine: " + say(format, v)) }
func (l *logger) Debugf(string, ...any)           {}
func (l *logger) Tracef(string, ...any)           {}

func (l *logger) Errorf(format string, v ...any) {
	if l.store != nil && l.store.Format.IsWriteError(format) {
		l.writeError.Store(true)
	}
	l.log.Warn("engine: " + say(format, v))
}

func (l *logger) Warnf(format string, v ...any) {
	if l.store != nil {
		if err := l.store.cutOff(say(format, v)); err != nil {
			l.log.Error("stored data was lost, and clients get no gap because the loss cannot be recorded: check the disk", "err", err)
		}
	}
	if l.ignoreWarning != nil && l.ignoreWarning(format) {
		return
	}
	l.log.Info("engine: " + say(format, v))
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
		l.log.Error("engine: " + say(format, v))
	}
}

func say(format string, v []any) string { return strings.TrimSpace(fmt.Sprintf(format, v...)) }
