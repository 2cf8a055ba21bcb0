// Agent lets the model test in clients/js/test/model.test.ts drive the Go client. It reads commands and writes
// events, each as a line of JSON.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/client"
)

type command struct {
	Op, URL, Token, Group, Pos string
	Handler, Concurrent        bool
}

type event map[string]any

func emit(e event) { _ = json.NewEncoder(os.Stdout).Encode(e) }

type agent struct {
	client  *client.Client
	views   map[string]*client.Subscription
	token   atomic.Value
	failing atomic.Bool
	hanging atomic.Bool
	stop    func()
	running context.Context
}

func (a *agent) handler(view string) func(context.Context, client.Message) error {
	return func(ctx context.Context, m client.Message) error {
		if m.Group != view && !strings.HasPrefix(m.Group, "feed:") {
			return nil
		}
		if a.hanging.Swap(false) { // other subscriptions may pass this one
			<-ctx.Done()
			return ctx.Err()
		}
		if a.failing.Load() {
			return errors.New("the handler failed")
		}
		emit(event{"handled": m.ID, "user": m.User})
		return nil
	}
}

func (a *agent) open(c command) {
	a.token.Store(c.Token)
	a.failing.Store(false)
	a.hanging.Store(false)
	o := client.Options{Pos: c.Pos, Concurrent: c.Concurrent, Token: func(context.Context) (string, error) { return a.token.Load().(string), nil }}
	if c.Handler {
		o.OnMessage = a.handler("")
	}
	a.client = client.New(c.URL, o)
	ctx, stop := context.WithCancel(context.Background())
	running, ended := context.WithCancel(context.Background())
	a.stop, a.running = stop, running
	go func() { // ended by the command stop
		defer ended()
		_ = a.client.Run(ctx)
	}()
}

func (a *agent) execute(c command) (pos string) {
	switch c.Op {
	case "open":
		a.open(c)
	case "stop":
		a.stop()
		<-a.running.Done()
		return a.client.Pos()
	case "subscribe":
		onGap := func(context.Context, client.Gap) error {
			emit(event{"gap": c.Group})
			return nil
		}
		a.views[c.Group] = a.client.Subscribe(c.Group, client.SubscriptionOptions{Pos: c.Pos, OnMessage: a.handler(c.Group), OnGap: onGap})
		_ = a.views[c.Group].Ready(a.running)
	case "close":
		a.views[c.Group].Close()
		return a.views[c.Group].Pos()
	case "position":
		return a.views[c.Group].Pos()
	case "token":
		a.token.Store(c.Token)
	case "hang":
		a.hanging.Store(true)
	case "fail":
		a.failing.Store(true)
	}
	return ""
}

func main() {
	a := agent{views: map[string]*client.Subscription{}}
	for in := json.NewDecoder(os.Stdin); ; {
		var c command
		if in.Decode(&c) != nil {
			return
		}
		emit(event{"done": a.execute(c)})
	}
}
