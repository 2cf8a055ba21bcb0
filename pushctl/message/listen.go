package message

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/dialaddr"
	"github.com/pushfleet/pushfleet/internal/text/hostname"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Listen connects as a client.
func Listen(e *app.Env) *cli.Command {
	return app.StopAfter(&cli.Command{
		Name: "listen", Category: "messages", Usage: "connect as a client and print the received messages",
		UsageText: "pushctl listen USER [--proto ws|sse|stream|poll] [--count N] [--for TIME]",
		Description: `This command connects to the node's client port, as an application would. It answers pings and resumes after a disconnect. It also obeys the close codes. It exits on codes 4000-4099, reconnects after a delay on codes 4100-4199, and reconnects immediately on codes 4200-4299. Use "-o ndjson" to print the frames unchanged.

  pushctl listen u-88121
  pushctl listen u-88121 --proto sse --count 1 -o ndjson
  pushctl listen --token "$JWT" --addr wss://push.example.com`,
		Flags: []cli.Flag{
			app.ChoiceFlag("proto", "use the transport `PROTO`: ws, sse, stream or poll", "ws", []string{"ws", "sse", "stream", "poll"}, "protocol"),
			&cli.StringFlag{Name: "addr", Usage: "connect to the client listener at `ADDR`: host:port, or an http(s) or ws(s) URL (default: the node's listener)"},
			&cli.StringFlag{Name: "token", Usage: "authenticate with the JWT `TOKEN`", EnvVars: []string{"PUSHCTL_TOKEN"}},
			&cli.StringSliceFlag{Name: "group", Usage: "join `GROUP`; repeat the flag to join several groups"},
			&cli.IntFlag{Name: "count", Usage: "exit after `N` messages"},
			&cli.StringFlag{Name: "last", Usage: "resume after position `POS`"},
		},
		Action: func(c *cli.Context) error {
			o, err := e.Options(c)
			if err != nil {
				return err
			}
			least := 1
			if c.String("token") != "" {
				least = 0
			}
			if err := app.WantArgs(c, least, 1); err != nil {
				return err
			}
			if c.Int("count") < 0 {
				return app.Usagef("--count %d: expected at least 1", c.Int("count"))
			}
			l := &listener{Options: o, print: o.Printer(frameColumns()...), user: c.Args().First(), token: c.String("token"),
				groups: app.Several(c, "group"), last: c.String("last"), proto: c.String("proto"), count: c.Int("count")}
			if l.base, l.secure, err = clientAddr(c.String("addr")); err != nil {
				return err
			}
			if l.base == "" {
				l.base = app.GateDefault
				hideClientToken(o)
				if nodes, err := o.Clients(c.Context); err == nil { // a machine with clients only has none
					if l.base, l.secure, err = app.GateOf(c.Context, nodes[0], false); err != nil {
						return err
					}
				}
			}
			return cmp.Or(l.run(c.Context), l.unfinished(c.Context))
		},
	})
}

// hideClientToken keeps a JWT in PUSHCTL_TOKEN from being sent to the node's API, which would refuse it.
func hideClientToken(o *app.Options) {
	getenv := o.Getenv
	o.Getenv = func(name string) string {
		if name == "PUSHCTL_TOKEN" && strings.Count(getenv(name), ".") == 2 {
			return ""
		}
		return getenv(name)
	}
}

// frameColumns returns the CSV columns for the frames that follow hello.
func frameColumns() []string {
	return strings.Fields("type seq pos gpos id user group event from except retained data to count reason after after_ms url members code message")
}

// clientAddr takes a scheme off an address.
func clientAddr(addr string) (base string, secure bool, err error) {
	addr = dialaddr.Normalize(hostname.ToASCII(addr))
	scheme, rest, ok := strings.Cut(addr, "://")
	if !ok {
		return addr, false, nil
	}
	switch scheme {
	case "http", "ws":
		return rest, false, nil
	case "https", "wss":
		return rest, true, nil
	}
	return "", false, app.Usagef("--addr %s: expected HOST:PORT, or a URL with the scheme http, https, ws or wss", addr)
}

// listener is one client that stays connected.
type listener struct {
	*app.Options
	print               func(*app.View) error
	user, token, proto  string
	base                string // host:port
	secure              bool
	groups              []string
	count               int // messages to wait for, 0 without end
	last                string
	seen                int
	drainAfter          time.Duration // asked for by a drain frame
	draining            bool
	ping                time.Duration // heartbeat that the node announced
	connected, everBeen bool
	transport           *http.Transport
}

// errEnough ends a listener that has seen all it was asked to.
var errEnough = errors.New("enough")

// ending is how one connection ended.
type ending struct {
	code   int    // close code, 0 if there was none
	reason string // its text
	err    error  // of the transport, or of what we did with a frame
}

func (e ending) String() string {
	switch {
	case e.code != 0 && e.reason != "":
		return fmt.Sprintf("closed with %d %s", e.code, table.Safe(e.reason))
	case e.code != 0:
		return fmt.Sprintf("closed with %d", e.code)
	case e.err != nil:
		return app.Cause(e.err)
	}
	return "ended"
}

// run connects until told to stop.
func (l *listener) run(ctx context.Context) error {
	for tries := 0; ; tries++ {
		begun := time.Now()
		l.connected, l.draining, l.drainAfter = false, false, 0
		end := l.connect(ctx)
		if l.connected {
			l.everBeen = true
			if time.Since(begun) > time.Second {
				tries = 0
			}
		}
		switch {
		case errors.Is(end.err, errEnough):
			return nil
		case ctx.Err() != nil:
			return nil
		}
		again, wait := l.verdict(end, tries)
		if !again {
			return l.final(end)
		}
		if l.proto != "poll" || end.code != 1000 {
			back := "in " + units.Seconds(wait.Seconds())
			if wait == 0 {
				back = "now"
			}
			fmt.Fprintf(l.Err, "%s; reconnecting %s\n", end, back)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(wait):
		}
	}
}

// unfinished returns an error if --for has ended the command before it had a connection, or all of --count.
func (l *listener) unfinished(ctx context.Context) error {
	switch {
	case !app.TimeOver(ctx):
		return nil
	case !l.everBeen:
		return fmt.Errorf("no connection to %s within %s: check the address, or raise --for", l.base, l.For)
	case l.seen < l.count:
		return fmt.Errorf("received %d of %d messages within %s", l.seen, l.count, l.For)
	}
	return nil
}

// connect runs one connection to its end.
func (l *listener) connect(ctx context.Context) ending {
	e := l.receive(ctx)
	if _, ok := errors.AsType[*tls.CertificateVerificationError](e.err); ok {
		e.err = errors.New(l.distrust(e.err))
	}
	return e
}

// distrust says what to do about a certificate that does not verify.
func (l *listener) distrust(err error) string {
	if h, ok := errors.AsType[x509.HostnameError](err); ok {
		_, port, _ := net.SplitHostPort(l.base) // "" without one
		return fmt.Sprintf("its certificate is for %.200s, not for %s: use a name from the certificate, as in pushctl listen --addr wss://NAME:%s",
			table.Safe(app.List(app.CertificateNames(h.Certificate), "and")), h.Host, cmp.Or(port, "443"))
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "its certificate is signed by an unknown authority: give the CA certificate with SSL_CERT_FILE=FILE pushctl listen …"
	}
	return app.Cause(err)
}

// verdict says whether to come back, and after which wait. tries counts
// connections that did not last.
func (l *listener) verdict(e ending, tries int) (again bool, wait time.Duration) {
	delay := backoff.Delay(tries, 500*time.Millisecond, 30*time.Second)
	delay = backoff.Between(delay/2, delay)
	if r, ok := errors.AsType[*refusal](e.err); ok {
		if r.retryAfter > 0 {
			return true, r.retryAfter
		}
		return r.status == 429 || r.status >= 500, delay
	}
	switch {
	case !l.everBeen && e.code == 0:
		return false, 0
	case e.code == 1000:
		return l.proto == "poll", 0
	case e.code == 1002, e.code == 1003, e.code >= 1007 && e.code <= 1010:
		return false, 0
	case e.code >= 4000 && e.code <= 4099:
		return false, 0
	case e.code >= 4200 && e.code <= 4299 && tries < 3:
		return true, 0
	case l.draining:
		return true, l.drainAfter
	}
	return true, delay
}

// final is the error that a listener ends with.
func (l *listener) final(e ending) error {
	switch {
	case e.code == 1000:
		return nil
	case e.code != 0:
		return errors.New(e.String())
	case !l.everBeen && app.Next(app.Silence(l.base, e.err)) != "":
		return app.Advise(fmt.Errorf("%s: %s", l.base, app.Cause(e.err)),
			"  start a node      make run   or   systemctl start pushd\n  use another node  pushctl listen --addr HOST:7400 …")
	}
	return fmt.Errorf("%s: %w", l.base, e.err)
}
