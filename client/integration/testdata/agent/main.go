// Agent lets the model test in clients/js/test/model.test.ts drive the Go client. It reads commands and writes
// events, each as a line of JSON.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/client"
)

type command struct {
	Op, URL, Token, Group, Pos   string
	Login                        string
	First                        string // a token to use before Token
	Handler, Concurrent, History bool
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

// handler reports repeated messages if once is set.
func (a *agent) handler(view string, once bool) func(context.Context, client.Message) error {
	handled := map[string]bool{}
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
		emit(event{"handled": m.ID, "user": m.User, "repeated": handled[m.ID]})
		handled[m.ID] = once
		return nil
	}
}

// logIn returns the options for a command's way to log in.
func (a *agent) logIn(c command) client.Options {
	nextToken := func(context.Context) (string, error) {
		next := cmp.Or(c.First, a.token.Load().(string))
		c.First = ""
		return next, nil
	}
	if c.Login == "token" {
		return client.Options{Token: nextToken}
	}
	jar, _ := cookiejar.New(nil)
	address, _ := url.Parse(c.URL)
	refresh := func(ctx context.Context) (bool, error) {
		token, err := nextToken(ctx)
		jar.SetCookies(address, []*http.Cookie{{Name: "push", Value: token}})
		return true, err
	}
	o := client.Options{Jar: jar, Origin: "https://shop.example"}
	if c.Login == "refreshed cookie" {
		o.RefreshCookie = refresh
		return o
	}
	_, _ = refresh(context.Background())
	o.OnLost = func(error, time.Duration) { _, _ = refresh(context.Background()) } // the program renews its cookie by itself
	return o
}

func (a *agent) open(c command) {
	a.token.Store(c.Token)
	a.failing.Store(false)
	a.hanging.Store(false)
	o := a.logIn(c)
	o.Pos, o.Concurrent = c.Pos, c.Concurrent
	if c.Handler {
		o.OnMessage = a.handler("", false)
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
		a.views[c.Group] = a.client.Subscribe(c.Group, client.SubscriptionOptions{Pos: c.Pos, History: c.History, OnMessage: a.handler(c.Group, c.History), OnGap: onGap})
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
