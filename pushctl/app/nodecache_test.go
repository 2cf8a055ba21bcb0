package app

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

func TestFleetClientsOutliveTheKeepers(t *testing.T) {
	const up, refusing, down = 0, 1, 2
	var state atomic.Int32
	keeper := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch state.Load() {
		case up:
			apptest.Answer(w, []keeperapi.NodeInfo{{Node: keeperapi.Node{ID: "gw-1"}}, {Node: keeperapi.Node{ID: "gw-2"}}})
		case refusing:
			apptest.Refuse(w, http.StatusUnauthorized, "token", "the token is not known")
		default: // reset the connection, and keep the port from other tests
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_ = conn.(*net.TCPConn).SetLinger(0)
				conn.Close()
			}
		}
	}))
	defer keeper.Close()
	list := func(e *Env) *cli.Command {
		return &cli.Command{Name: "list", Action: e.On(0, 0, func(o *Options, c *cli.Context) error {
			nodes, err := o.FleetClients(c.Context)
			for _, n := range nodes {
				fmt.Fprint(e.Out, n.Name(), " ")
			}
			return err
		})}
	}
	home := t.TempDir()
	f := func(keepers int32, code int, want ...string) {
		t.Helper()
		state.Store(keepers)
		timeout := "1m"
		if keepers == down {
			timeout = "100ms"
		}
		var out bytes.Buffer
		e := Blank()
		e.Out, e.Err, e.Getenv = &out, &out, environment(map[string]string{"HOME": home})
		got := Run([]string{"--keeper", keeper.URL, "--timeout", timeout, "list"}, e, list)
		for _, w := range want {
			if got != code || !strings.Contains(out.String(), w) {
				t.Errorf("exit %d with %q, want %d with %q", got, out.String(), code, w)
			}
		}
	}
	f(down, ExitFailed, "cannot reach a keeper")
	f(up, ExitFine, "gw-1 gw-2 ")
	f(down, ExitFine, "gw-1 gw-2 ", "the keepers cannot list the nodes")
	f(refusing, ExitFailed, "token")
}

func TestNearestClientsAskTheKeepersOnAWorkstation(t *testing.T) {
	keeper := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		apptest.Answer(w, []keeperapi.NodeInfo{{Node: keeperapi.Node{ID: "gw-1"}}})
	}))
	defer keeper.Close()
	list := func(e *Env) *cli.Command {
		return &cli.Command{Name: "list", Action: e.On(0, 0, func(o *Options, c *cli.Context) error {
			ctx, cancel := context.WithCancel(c.Context)
			cancel() // so that no node of this machine is found
			nodes, err := o.NearestClients(ctx)
			for _, n := range nodes {
				fmt.Fprint(e.Out, n.Name())
			}
			return err
		})}
	}
	var out bytes.Buffer
	e := Blank()
	e.Out, e.Err, e.Getenv = &out, &out, environment(map[string]string{"HOME": t.TempDir()})
	if code := Run([]string{"--keeper", keeper.URL, "--timeout", "1m", "list"}, e, list); code != ExitFine || out.String() != "gw-1" {
		t.Errorf("exit %d with %q", code, out.String())
	}
}
