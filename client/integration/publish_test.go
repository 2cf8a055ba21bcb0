//go:build integration

package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client/publish"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// listen has ann connect, and returns what she hears.
func listen(t *testing.T, n *testnode.Node) chan string {
	stream, err := http.Get("http://" + n.Client() + "/connect?user=ann")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stream.Body.Close() })
	seen, frames := make(chan string, 3000), json.NewDecoder(stream.Body)
	next := func() (f struct {
		Type string
		Data json.RawMessage
	}, err error) {
		err = frames.Decode(&f)
		return f, err
	}
	if hello, err := next(); err != nil || hello.Type != "hello" {
		t.Fatalf("%+v, %v", hello, err)
	}
	go func() { // ends with the stream
		for f, err := next(); err == nil; f, err = next() {
			if f.Type == "" {
				seen <- string(f.Data)
			}
		}
	}()
	return seen
}

func TestWhatBecameOfEachMessage(t *testing.T) {
	n := testnode.Start(t, nil)
	seen := listen(t, n)
	p := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{})
	f := func(m publish.Message, want publish.Result, code string) {
		t.Helper()
		got, err := p.Send(t.Context(), m)
		e, _ := errors.AsType[*publish.Error](err)
		if !reflect.DeepEqual(got, want) || (e == nil) != (code == "") || e != nil && e.Code != code {
			t.Errorf("%+v: %+v, %v; want %+v %s", m, got, err, want, code)
		}
	}
	f(publish.Message{User: "ann", Data: "line\nend"}, publish.Result{Delivered: 1}, "")
	f(publish.Message{User: "bob", Data: 2}, publish.Result{Absent: 1}, "")
	f(publish.Message{Users: []string{"ann", "bob"}, Data: 3, ID: "own", TTL: time.Hour, Class: "volatile"}, publish.Result{Delivered: 1, Absent: 1}, "")
	f(publish.Message{User: "ann", Data: 3, ID: "own"}, publish.Result{Dropped: map[string]int{"duplicate": 1}}, "")
	f(publish.Message{Data: 0}, publish.Result{}, "no_target")
	if got := []string{<-seen, <-seen}; !slices.Equal(got, []string{`"line\nend"`, "3"}) {
		t.Errorf("ann heard %q", got)
	}
	if _, err := p.Send(t.Context(), publish.Message{User: "ann", Data: func() {}}); err == nil {
		t.Error("a function was sent")
	}
}

func TestEachOnceBehindAWireThatCuts(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Knobs["queue.messages_max"] = "4096" })
	seen := listen(t, n)
	dice := rand.New(rand.NewPCG(3, 3))
	wire := testnode.NewWire(t, n.PrivateAddr(), func() int64 { return 200 + dice.Int64N(20_000) })
	p := publish.New([]string{"http://" + wire.Addr().String()}, publish.Options{})
	var delivered atomic.Int64
	const all = 2000
	for i := range all {
		err := p.Queue(t.Context(), publish.Message{User: "ann", Data: i}, func(r publish.Result, err error) {
			if err != nil {
				t.Error(err)
			}
			delivered.Add(int64(r.Delivered))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i := range all {
		if got := <-seen; got != fmt.Sprint(i) {
			t.Fatalf("%s came in place of %d", got, i)
		}
	}
	if delivered.Load() != all || len(seen) > 0 || wire.Cuts.Load() < 5 {
		t.Errorf("delivered %d, %d too many, %d cuts", delivered.Load(), len(seen), wire.Cuts.Load())
	}
}

func TestBusyNodesAndThoseThatRefuse(t *testing.T) {
	answers := []struct {
		status int
		text   string
	}{
		{503, `{"code":"draining","error":"no"}`},
		{200, `{"line":1,"delivered":0,"dropped":{"draining":1}}` + "\n" + `{"done":true}` + "\n"},
		{502, "<html>"},
		{200, `{"line":1,"delivered":0,"dropped":{"duplicate":1}}` + "\n"},
		{403, `{"code":"role","error":"no"}`},
	}
	var asked []string
	var nodes []string
	for _, name := range []string{"a", "b"} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			a := answers[len(asked)]
			asked = append(asked, name+strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer"))
			w.WriteHeader(a.status)
			fmt.Fprint(w, a.text)
		}))
		defer s.Close()
		nodes = append(nodes, s.URL+"/")
	}
	tokens := 0
	p := publish.New(nodes, publish.Options{Token: func(context.Context) (string, error) { tokens++; return fmt.Sprint(tokens), nil }})
	if r, err := p.Send(t.Context(), publish.Message{User: "ann"}); err != nil || r.Delivered != 1 || r.Dropped != nil {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := p.Send(t.Context(), publish.Message{User: "ann"}); err == nil || err.Error() != "role: no" {
		t.Error(err)
	}
	if want := []string{"a 1", "b 2", "a 3", "b 4", "b 5"}; !slices.Equal(asked, want) {
		t.Errorf("asked %v, want %v", asked, want)
	}
}
