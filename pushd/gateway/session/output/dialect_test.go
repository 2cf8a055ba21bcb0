package output_test

import (
	"bufio"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// countingDialect joins the group that a client names, and counts its translations.
type countingDialect struct{ translations atomic.Int64 }

func (*countingDialect) Claims(path string) bool { return path == "/dialect" }

func (*countingDialect) Subprotocol() string { return "" }

func (*countingDialect) Name() string                                       { return "counting" }
func (*countingDialect) SocketID(protocol.ConnID) string                    { return "" }
func (*countingDialect) ParseSocketID(string) (id protocol.ConnID, ok bool) { return id, false }

func (*countingDialect) Greeting(protocol.ConnID) []byte { return []byte("hello") }

func (*countingDialect) Protects(protocol.Use, string) bool { return false }

func (*countingDialect) Admit(*wire.Request) (protocol.Admission, *wire.HTTPError) {
	return protocol.Admission{App: "shop"}, nil
}

func (*countingDialect) Receive(c protocol.Client, group []byte) {
	if c.Execute(protocol.Command{Type: protocol.CmdBind, Group: string(group), Pass: &protocol.Pass{}}) == nil {
		c.Send([]byte("joined"))
	}
}

func (d *countingDialect) Translate(dst, tail []byte) ([]byte, string) {
	d.translations.Add(1)
	return append(append(dst, `"translated":true,`...), tail...), "shop:a"
}

func TestAMessageIsTranslatedOnceAndOnlyWhenNeeded(t *testing.T) {
	d := &countingDialect{}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Access.Dialect, s.Apps = d, apps.New(knob.NewRegistry(), []string{"shop"})
		s.QueueKnobs.Apps = s.Apps
	}, "broadcast.slice", "2") // the fan-out takes several turns
	native := r.WS("user=ann&group=shop:a")
	r.SendGroup("shop:a", "1", 0)
	native.ExpectData("1")

	var expect []func(prefix string)
	for range 7 {
		c, early, _, err := ws.Dial(t.Context(), "ws://"+r.Addr+"/dialect")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _ = c.SetDeadline(time.Now().Add(time.Minute)); early == nil {
			early = bufio.NewReader(c)
		}
		next := func(prefix string) {
			t.Helper()
			got, err := wsutil.ReadServerText(struct {
				io.Reader
				io.Writer
			}{early, c})
			if !strings.HasPrefix(string(got), prefix) {
				t.Fatalf("got %s, %v; want %s", got, err, prefix)
			}
		}
		_ = wsutil.WriteClientText(c, []byte("shop:a"))
		next("hello")
		next("joined")
		expect = append(expect, next)
	}
	r.SendGroup("shop:a", "2", 0)
	native.ExpectData("2")
	for _, next := range expect {
		next(`{"translated":true,`)
	}
	if got := d.translations.Load(); got != 1 {
		t.Errorf("%d translations, want 1", got)
	}
}
