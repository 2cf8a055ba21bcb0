package member

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/httplimit"
	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/keeper/api"
)

// listener knows how those who come through it say who they are.
type listener struct {
	net.Listener
	via api.Via
}

// listen opens the API's addresses and socket.
func (m *Member) listen() ([]listener, error) {
	var listeners []listener
	fail := func(err error) ([]listener, error) {
		for _, d := range listeners {
			err = errors.Join(err, d.Close())
		}
		return nil, err
	}
	for _, address := range m.cfg.API {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return fail(fmt.Errorf("keeper API: %w; is another keeper running? choose another address", err))
		}
		via, err := viaOf(l, m.cfg.APITLS)
		listeners = append(listeners, listener{l, via})
		if err != nil {
			return fail(err)
		}
		if m.addr == "" {
			m.addr = l.Addr().String()
		}
		if m.cfg.APITLS != nil {
			listeners[len(listeners)-1].Listener = tls.NewListener(l, m.cfg.APITLS)
		}
	}
	if m.cfg.Socket != "" {
		l, err := daemon.ListenUnix(m.cfg.Socket, "keeper's socket")
		if err != nil {
			return fail(err)
		}
		listeners = append(listeners, listener{l, api.ViaSocket})
	}
	return listeners, nil
}

// viaOf refuses a plain listener that others can reach.
func viaOf(l net.Listener, secure *tls.Config) (api.Via, error) {
	a, ok := l.Addr().(*net.TCPAddr)
	local := ok && a.IP.IsLoopback()
	switch {
	case local:
		return api.ViaLoopback, nil
	case secure == nil:
		return 0, fmt.Errorf("the keeper API on %s can be reached from other machines without TLS: provide a certificate and key, or listen on 127.0.0.1", l.Addr())
	}
	return api.ViaTCP, nil
}

// newServer returns the HTTP server of one listener.
func newServer(handler http.Handler, via api.Via, log *slog.Logger) *http.Server {
	s := &http.Server{ConnContext: api.ConnContext(via), ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// net/http hides whether such a request had conflicting framing headers, after which the connection must
		// end (RFC 9112 section 6.1).
		if r.TransferEncoding != nil || !r.ProtoAtLeast(1, 1) {
			w.Header().Set("Connection", "close")
		}
		handler.ServeHTTP(w, r)
	})
	httplimit.Apply(s)
	s.Protocols = new(http.Protocols)
	s.Protocols.SetHTTP1(true) // a session takes the connection over, which HTTP/2 cannot give away
	return s
}

func (m *Member) serve(listeners []listener) {
	handler := m.api.Handler()
	for _, d := range listeners {
		s := newServer(handler, d.via, m.log)
		m.servers = append(m.servers, s)
		m.serving.Go(func() { // ended by Stop
			if err := s.Serve(d.Listener); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
				m.log.Error("the keeper API server stopped unexpectedly", "addr", d.Addr().String(), "err", err)
			}
		})
	}
}
