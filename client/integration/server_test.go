//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

var until = testwait.For(time.Minute).Until

// hurried has a client come back sooner than is good, for the time between attempts is tested elsewhere.
func hurried(c *client.Client) *client.Client {
	field := reflect.ValueOf(c).Elem().FieldByName("random")
	reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(func(most time.Duration) time.Duration { return rand.N(most) / 100 }))
	return c
}

// run runs a client until the test ends, or until stop is called.
func run(t *testing.T, c *client.Client) (stop func(), ended chan error) {
	ctx, cancel := context.WithCancel(t.Context())
	ended = make(chan error, 1)
	go func() { ended <- c.Run(ctx); close(ended) }() // ends with the test
	stop = func() { cancel(); <-ended }
	t.Cleanup(stop)
	return stop, ended
}

func TestWireThatCutsAtRandomPlaces(t *testing.T) {
	for _, class := range []string{"normal", "stored"} {
		t.Run(class, func(t *testing.T) {
			n := testnode.Start(t, func(c *testnode.Config) {
				c.Fleet.Inbox = 1
				c.Knobs["replay.messages_max"], c.Knobs["inbox.messages_max"] = "4096", "4096"
			})
			dice := rand.New(rand.NewPCG(7, 7))
			wire := testnode.NewWire(t, n.Client(), func() int64 { return 400 + dice.Int64N(8000) })
			var next atomic.Int64
			c := hurried(client.New("http://"+wire.Addr().String()+"/connect?user=ann", client.Options{
				OnMessage: func(_ context.Context, m client.Message) error {
					if want := strconv.FormatInt(next.Add(1)-1, 10); string(m.Data) != want {
						return fmt.Errorf("message %s came in place of %s", m.Data, want)
					}
					return nil
				},
				OnGap: func(_ context.Context, g client.Gap) error { return fmt.Errorf("a gap: %+v", g) },
			}))
			_, ended := run(t, c)
			until(t, "a position", func() bool { return c.Pos() != "" })
			const all = 1000
			for sent := int64(0); sent < all; {
				p := n.API.Publish(t.Context(), false, nil)
				for range 1 + rand.N(40) {
					p.Send(&pushdapi.Send{User: "ann", Class: class, Data: strconv.AppendInt(nil, sent, 10)})
					sent++
				}
				if _, err := p.Close(); err != nil {
					t.Fatal(err)
				}
				until(t, "most", func() bool { return next.Load() > sent-500 || len(ended) > 0 }) // a longer queue would overflow
			}
			until(t, "all", func() bool { return next.Load() >= all || len(ended) > 0 })
			if len(ended) > 0 {
				t.Fatal(<-ended)
			}
			if wire.Cuts.Load() < 10 {
				t.Errorf("only %d cuts", wire.Cuts.Load())
			}
		})
	}
}

func TestNextNode(t *testing.T) {
	first, second := testnode.Start(t, nil), testnode.Start(t, nil)
	wire := testnode.NewWire(t, first.Client(), nil)
	var seen atomic.Value
	var opened atomic.Int64
	address := "ws://" + wire.Addr().String() + "/connect?user=ann"
	_, ended := run(t, hurried(client.New(address, client.Options{
		OnOpen:    func() { opened.Add(1) },
		OnMessage: func(_ context.Context, m client.Message) error { seen.Store(string(m.Data)); return nil },
		OnGap:     func(_ context.Context, g client.Gap) error { seen.Store(g.Reason); return nil },
	})))
	until(t, "open", func() bool { return opened.Load() == 1 })
	send := func(n *testnode.Node, data string) {
		t.Helper()
		if r, err := n.API.Send(t.Context(), pushdapi.Send{User: "ann", Data: []byte(data)}); err != nil || r.Delivered != 1 {
			t.Fatalf("%+v, %v", r, err)
		}
		until(t, data, func() bool { return seen.Load() == data })
	}
	send(first, "1")
	wire.Lead(second.Client())
	until(t, "a gap", func() bool { return seen.Load() == "replay" }) // it does not know the position
	send(second, "2")
	if _, err := second.API.KickUser(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	if e, ok := errors.AsType[*client.CloseError](<-ended); !ok || e.Code != 4001 {
		t.Errorf("Run returned %v", e)
	}
}

func TestTokensOfANode(t *testing.T) {
	secret := []byte("a secret of the tests, long enough")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile, c.JWT.Leeway = "jwt", file, 0
		c.Knobs["heartbeat.ws.interval"] = "1s"
	})
	var asked, opened atomic.Int64
	_, ended := run(t, client.New("http://"+n.Client()+"/connect", client.Options{
		OnOpen: func() { opened.Add(1) },
		Token: func(context.Context) (string, error) {
			life := 2 * time.Second
			switch asked.Add(1) {
			case 1:
				life = -time.Second
			case 5:
				return "", nil
			}
			return jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": float64(time.Now().Add(life).UnixMilli()) / 1000}).SignedString(secret)
		},
	}))
	if err := <-ended; err != nil || opened.Load() == 0 {
		t.Errorf("Run returned %v after %d connections", err, opened.Load())
	}
	refusals := make(chan error, 100)
	run(t, client.New("http://"+n.Client()+"/connect", client.Options{
		Token:   func(context.Context) (string, error) { return "no.token", nil },
		OnError: func(err error) { refusals <- err },
	}))
	for range 2 {
		if e, ok := errors.AsType[*client.CloseError](<-refusals); !ok || e.Code != 4000 {
			t.Errorf("OnError got %v", e)
		}
	}
}

// awaitStoreRead waits until a node has read all stored messages. Until then, it takes the rest for newer than each
// login, and delivers them despite acknowledgements.
func awaitStoreRead(t *testing.T, n *testnode.Node) {
	var arrived atomic.Bool
	witness := client.New("http://"+n.Client()+"/connect?user=witness&group=last", client.Options{OnMessage: func(context.Context, client.Message) error {
		arrived.Store(true)
		return nil
	}})
	run(t, witness)
	until(t, "the connection", func() bool { return witness.ID() != "" })
	if _, err := n.API.Send(t.Context(), pushdapi.Send{Group: "last", Class: "stored", Data: []byte("0")}); err != nil {
		t.Fatal(err)
	}
	until(t, "the last message", arrived.Load)
}

func TestStoredMessagesDoNotComeAgain(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox = 1 })
	store := func(data string) {
		if r, err := n.API.Send(t.Context(), pushdapi.Send{User: "ann", Class: "stored", Data: []byte(data)}); err != nil || r.Stored != 1 {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	take := func(want ...string) {
		t.Helper()
		var seen []string
		done := make(chan bool)
		stop, _ := run(t, client.New("http://"+n.Client()+"/connect?user=ann", client.Options{OnMessage: func(_ context.Context, m client.Message) error {
			if seen = append(seen, string(m.Data)); len(seen) == len(want) {
				close(done)
			}
			return nil
		}}))
		<-done
		stop()
		if !slices.Equal(seen, want) {
			t.Errorf("saw %v, want %v", seen, want)
		}
	}
	store("1")
	store("2")
	awaitStoreRead(t, n)
	take("1", "2")
	store("3")
	take("3")
}
