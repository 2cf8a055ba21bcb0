//go:build integration

package drive

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// shadow starts a node to be driven.
func shadow(t testing.TB, edit func(*testnode.Config)) *testnode.Node {
	return testnode.Start(t, func(c *testnode.Config) {
		c.NodeName, c.Shadow = "shadow", true
		if edit != nil {
			edit(c)
		}
	})
}

// driven is a driver at work.
type driven struct {
	*Driver
	t    testing.TB
	feed *feed
	stop context.CancelFunc
	done chan error
	over bool
}

func drive(t testing.TB, n *testnode.Node, f *feed, edit func(*Driver), o Options) *driven {
	t.Helper()
	o.Shadow = n.API
	if o.Delay == 0 {
		o.Delay = 30 * time.Millisecond
	}
	if o.ConnsMax == 0 {
		o.ConnsMax = 1000
	}
	if o.LateMax == 0 { // a machine that stands still makes the replay late, not wrong
		o.LateMax = time.Minute
	}
	d, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	if edit != nil {
		edit(d)
	}
	ctx, stop := context.WithCancel(t.Context())
	r := &driven{Driver: d, t: t, feed: f, stop: stop, done: make(chan error, 1)}
	go func() { r.done <- d.Run(ctx, teewire.NewReader(f)) }() // ended below
	t.Cleanup(func() {
		stop()
		if !r.over {
			<-r.done
		}
		n.API.Close()
	})
	return r
}

// eventually waits for a condition of the books, which must be exact all the
// time.
func (d *driven) eventually(what string, ok func(*Counts) bool) Counts {
	d.t.Helper()
	deadline := time.NewTimer(time.Minute)
	defer deadline.Stop()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		c := d.Counts()
		exact(d.t, &c)
		if ok(&c) {
			return c
		}
		select {
		case <-deadline.C:
			d.t.Fatalf("never saw: %s; counts %+v", what, c)
		case <-tick.C:
		}
	}
}

// finish ends the stream and returns the last books, in which nothing pends.
func (d *driven) finish() Counts {
	d.t.Helper()
	d.feed.stop()
	d.over = true
	select {
	case err := <-d.done:
		if err != nil {
			d.t.Errorf("Run: %v", err)
		}
	case <-time.After(time.Minute):
		d.t.Fatal("Run does not end")
	}
	c := d.Counts()
	exact(d.t, &c)
	for k, n := range d.feed.wrote {
		if c.Read[k] != n {
			d.t.Errorf("%d of %s read, %d written", c.Read[k], k, n)
		}
	}
	if len(c.Pending) > 0 {
		d.t.Errorf("pending at the end: %v", c.Pending)
	}
	return c
}

// sum is of all drops.
func dropped(c *Counts) (n uint64) {
	for _, by := range c.Dropped {
		for _, m := range by {
			n += m
		}
	}
	return n
}

func addrOf(n *testnode.Node) netip.AddrPort { return netip.MustParseAddrPort(n.Client()) }

func user(t testing.TB, n *testnode.Node, name string) *pushdapi.UserInfo {
	t.Helper()
	u, err := n.API.User(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return u
}
