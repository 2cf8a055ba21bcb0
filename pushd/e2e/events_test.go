//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// event is what a client of another make saw. Which fields are set depends on
// Event: open, data, control, ping, pong, close, error.
type event struct {
	Client   string          `json:"client"`
	Event    string          `json:"event"`
	Frame    json.RawMessage `json:"frame"`
	ID       string          `json:"id"` // lastEventId of an EventSource
	Code     int             `json:"code"`
	Text     string          `json:"text"`
	Protocol string          `json:"protocol"`
}

func (e event) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s %d %s %s", e.Client, e.Event, e.Code, e.Text, e.Frame))
}

// driver is a program that obeys lines of JSON on its standard input and
// writes an event per line.
type driver struct {
	t      *testing.T
	in     io.Writer
	events chan event
	early  []event // read while waiting for others
}

// drive runs a program until the test ends.
func drive(t *testing.T, env []string, name string, args ...string) *driver {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d := &driver{t: t, in: in, events: make(chan event, 4096)}
	go d.read(out) // ends with the program
	t.Cleanup(func() {
		in.Close()
		killer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
		defer killer.Stop()
		_ = cmd.Wait()
	})
	return d
}

func (d *driver) read(out io.Reader) {
	defer close(d.events)
	s := bufio.NewScanner(out)
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		var e event
		if err := json.Unmarshal(s.Bytes(), &e); err != nil {
			e = event{Client: "driver", Event: "error", Text: s.Text()}
		}
		d.events <- e
	}
}

// do gives the program one command.
func (d *driver) do(command map[string]any) {
	d.t.Helper()
	b, err := json.Marshal(command)
	if err != nil {
		d.t.Fatal(err)
	}
	if _, err := d.in.Write(append(b, '\n')); err != nil {
		d.t.Fatal(err)
	}
}

// next returns the next event of a client, of one sort if any is given.
// Events of others are kept for later.
func (d *driver) next(client string, sort ...string) event {
	d.t.Helper()
	fits := func(e event) bool {
		return e.Client == client && (len(sort) == 0 || e.Event == sort[0]) || e.Client == "driver"
	}
	for i, e := range d.early {
		if fits(e) {
			d.early = append(d.early[:i], d.early[i+1:]...)
			return e
		}
	}
	limit := time.NewTimer(3 * patience) // a browser starts slowly
	defer limit.Stop()
	for {
		select {
		case e, ok := <-d.events:
			switch {
			case !ok:
				d.t.Fatalf("the program ended while waiting for %s %s; unread: %v", client, sort, d.early)
			case e.Client == "driver":
				d.t.Fatalf("the program says: %s", e.Text)
			case fits(e):
				return e
			}
			d.early = append(d.early, e)
		case <-limit.C:
			d.t.Fatalf("waited for %s %s; unread: %v", client, sort, d.early)
		}
	}
}

// number is the data of a pushed message: {"n":7}.
func (d *driver) number(client string) int {
	d.t.Helper()
	e := d.next(client, "data")
	return frameNumber(d.t, e.Frame)
}

// frameNumber reads the number in the data of a frame.
func frameNumber(t *testing.T, frame []byte) int {
	t.Helper()
	var f struct {
		Data struct{ N int }
	}
	if err := json.Unmarshal(frame, &f); err != nil || f.Data.N == 0 {
		t.Fatalf("frame %q: %v", frame, err)
	}
	return f.Data.N
}

// numbered is the message that carries a number.
func numbered(user string, n int) pushdapi.Send {
	return pushdapi.Send{User: user, Data: json.RawMessage(fmt.Sprintf(`{"n":%d}`, n))}
}

// pushNumbers sends the numbers from to to, inclusive, one after another. Each
// must be taken by exactly one connection, or be kept for one that comes back.
func pushNumbers(t *testing.T, api *pushdapi.Client, user string, from, to int, kept bool) {
	t.Helper()
	for n := from; n <= to; n++ {
		r, err := api.Send(context.Background(), numbered(user, n))
		if err != nil {
			t.Fatal(err)
		}
		if !kept && r.Delivered != 1 || kept && r.Kept != 1 {
			t.Fatalf("message %d to %s: %+v", n, user, *r)
		}
	}
}

// pushAway sends numbers to a user who has just been away and may be back, so
// that each is taken by a connection or kept for one.
func pushAway(t *testing.T, api *pushdapi.Client, user string, from, to int) {
	t.Helper()
	for n := from; n <= to; n++ {
		r, err := api.Send(context.Background(), numbered(user, n))
		if err != nil {
			t.Fatal(err)
		}
		if r.Delivered+r.Kept != 1 {
			t.Fatalf("message %d to %s: %+v", n, user, *r)
		}
	}
}

// slowLoop is how long an answer takes from which a loop may be missing: one that
// does not answer within half a second is left out.
const slowLoop = 400 * time.Millisecond

// sessions are the connections of a user, of all loops.
func sessions(t testing.TB, api *pushdapi.Client, user string) (rows []pushdapi.ConnRow) {
	t.Helper()
	eventually(t, "all loops tell of "+user, func() bool {
		begin := time.Now()
		u, err := api.User(context.Background(), user)
		if err != nil {
			t.Fatal(err)
		}
		rows = nil
		for _, c := range u.Sessions {
			rows = append(rows, c.ConnRow)
		}
		return time.Since(begin) < slowLoop
	})
	return rows
}

// session is the one connection of a user.
func session(t testing.TB, api *pushdapi.Client, user string) pushdapi.ConnRow {
	t.Helper()
	rows := sessions(t, api, user)
	if len(rows) != 1 {
		t.Fatalf("user %s has %d connections, want one: %+v", user, len(rows), rows)
	}
	return rows[0]
}

// kick tells the one connection of a user to end.
func kick(t *testing.T, api *pushdapi.Client, user string) {
	t.Helper()
	kickAll(t, api, user, 1)
}

// kickAll tells all connections of a user to end, of which there are want.
func kickAll(t *testing.T, api *pushdapi.Client, user string, want int) {
	t.Helper()
	k, err := api.KickUser(context.Background(), user)
	if err != nil || k.Kicked+k.Unanswered != want {
		t.Fatalf("kick %s: %+v, %v; want %d", user, k, err, want)
	}
}

// cutOff kicks a user whose client comes back by itself, and waits until that
// connection is gone.
func cutOff(t *testing.T, api *pushdapi.Client, user string) {
	t.Helper()
	old := session(t, api, user).Conn
	kick(t, api, user)
	eventually(t, user+" has left", func() bool {
		return !slices.ContainsFunc(sessions(t, api, user), func(c pushdapi.ConnRow) bool { return c.Conn == old })
	})
}

// online waits until a user has a connection.
func online(t *testing.T, api *pushdapi.Client, user string) {
	t.Helper()
	eventually(t, user+" is online", func() bool { return len(sessions(t, api, user)) > 0 })
}

// offline waits until a user has none.
func offline(t *testing.T, api *pushdapi.Client, user string) {
	t.Helper()
	eventually(t, user+" is offline", func() bool { return len(sessions(t, api, user)) == 0 })
}
