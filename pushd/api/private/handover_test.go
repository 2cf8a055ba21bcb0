package private

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// lateListener returns a connection even after Close, like an accept that was already under way.
type lateListener chan net.Conn

func (l lateListener) Accept() (net.Conn, error) {
	c, ok := <-l
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (lateListener) Close() error   { return nil }
func (lateListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestUpgradeAnswersNewTLSConnection(t *testing.T) {
	f := func(name string, acceptDelay time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			log := slog.New(slog.DiscardHandler)
			files := tlstest.New(t).Issue(t.TempDir(), "api.test")
			secure, _ := tlsfile.Server(files.Cert, files.Key, log)
			trust, _ := tlsfile.Client(files.CA)
			trust.ServerName = "api.test"
			p, l := New(nil, log), make(lateListener)
			p.Direct = func(string) bool { return true }
			p.serve("api", "", l, secure, &http.Server{Handler: http.NotFoundHandler()})
			client, server := net.Pipe()
			go func() {
				time.Sleep(acceptDelay)
				l <- server
				close(l)
			}()
			response := make(chan string)
			go func() {
				time.Sleep(100 * time.Millisecond) // the network's delay
				c := tls.Client(client, trust)
				io.WriteString(c, "POST /v1/send HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
				text, _ := io.ReadAll(c)
				response <- string(text)
			}()
			synctest.Wait()
			p.Leave(func(string, net.Conn, []byte) error { return nil })
			p.Move(t.Context())
			p.Close(t.Context())
			if got := <-response; !strings.Contains(got, `"upgraded"`) {
				t.Errorf("%s: the response is %q", name, got)
			}
		})
	}
	f("accepted before the switch", 0)
	f("accepted during the switch", time.Millisecond)
}
