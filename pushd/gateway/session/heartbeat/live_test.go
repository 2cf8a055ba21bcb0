package heartbeat_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// vanish makes a client's kernel drop all that arrives, as if its host had
// lost the network.
func vanish(c *sessiontest.Raw) {
	c.T.Helper()
	sys, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		c.T.Fatal(err)
	}
	// No packet of the node has this TTL. A socket filter would need root on recent kernels.
	if e := sys.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, 255)
	}); e != nil || err != nil {
		c.T.Fatal(e, err)
	}
}

func TestHeartbeatIsTurnedOnOpenConnections(t *testing.T) {
	f := func(p push.Proto, silence func(r *sessiontest.Rig, c *sessiontest.Raw)) {
		t.Run(p.String(), func(t *testing.T) {
			t.Parallel()
			r := sessiontest.New(t)
			c := r.Reluctant(p, 16<<10)
			silence(r, c)
			r.SetKnob("heartbeat."+p.String()+".interval", "1s")
			r.SetKnob("heartbeat."+p.String()+".timeout", "1500ms")
			r.Eventually("closed", r.Closed(push.CloseHeartbeat))
		})
	}
	vanish := func(_ *sessiontest.Rig, c *sessiontest.Raw) { vanish(c) }
	f(push.ProtoWS, func(*sessiontest.Rig, *sessiontest.Raw) {}) // does not answer pings
	f(push.ProtoSSE, vanish)
	f(push.ProtoStream, vanish)
	f(push.ProtoPoll, func(r *sessiontest.Rig, _ *sessiontest.Raw) { // takes no answer
		r.Send("u", `"`+sessiontest.Pad(64<<10)+`"`, slab.Meta{})
		r.Send("u", `"`+sessiontest.Pad(64<<10)+`"`, slab.Meta{})
	})
}

// Clients that were promised a ping each 25 s get one each second.
func TestIntervalIsTurnedOnOpenConnections(t *testing.T) {
	f := func(p push.Proto, ping string) {
		t.Run(p.String(), func(t *testing.T) {
			t.Parallel()
			r := sessiontest.New(t)
			c := r.Reluctant(p, 0)
			r.SetKnob("heartbeat."+p.String()+".interval", "1s")
			got := make([]byte, 2*len(ping))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != ping+ping { // before c's deadline of 15 s
				t.Errorf("read %q, %v; want two pings", got, err)
			}
		})
	}
	f(push.ProtoWS, "\x89\x00")
	f(push.ProtoSSE, "3\r\n:\n\n\r\n")
	f(push.ProtoStream, "10\r\n{\"type\":\"ping\"}\n\r\n")
	t.Run("poll", func(t *testing.T) { // is not asked; the next one is told
		r := sessiontest.New(t)
		r.SetKnob("heartbeat.poll.interval", "7s")
		c := r.Raw()
		c.Ask("user=u")
		head, err := bufio.NewReader(c.Response(200).Body).ReadString('\n')
		if err != nil || !strings.Contains(head, `"ping_ms":7000,`) {
			t.Errorf("hello %q, %v", head, err)
		}
	})
}

// A shorter timeout reaches the kernel, which watches for us, within a sweep.
func TestTheKernelIsToldOfATimeout(t *testing.T) {
	f := func(p push.Proto, before, after int) {
		t.Run(p.String(), func(t *testing.T) {
			t.Parallel()
			r := sessiontest.New(t, "heartbeat.ws.interval", "1s")
			r.Reluctant(p, 16<<10)
			told := func() (ms int) {
				var err error
				r.Do(func() {
					ms, err = unix.GetsockoptInt(r.Conns.Conn(1).FD(), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
				})
				if err != nil {
					t.Fatal(err)
				}
				return ms
			}
			if got := told(); got != before {
				t.Errorf("%d ms at first, want %d", got, before)
			}
			r.SetKnob("heartbeat."+p.String()+".timeout", "50s")
			rounds := uint32(0)
			r.Do(func() { rounds = r.Heartbeat.Sweeps() + 3 })
			r.Eventually("looked at", func() bool { return r.Heartbeat.Sweeps() >= rounds })
			if got := told(); got != after {
				t.Errorf("%d ms after the knob was turned, want %d", got, after)
			}
		})
	}
	f(push.ProtoWS, 0, 0)
	f(push.ProtoSSE, 75_000, 50_000)
	f(push.ProtoStream, 75_000, 50_000)
	f(push.ProtoPoll, 0, 0)
}

func TestAnIntervalAsLongAsItsTimeoutIsRefused(t *testing.T) {
	r := sessiontest.New(t)
	f := func(name, value, want string) {
		t.Helper()
		_, err := r.Knobs.Check(name, value)
		if got := fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("%s=%s: %s, want %s", name, value, got, want)
		}
	}
	for _, p := range []string{"ws", "sse", "stream"} {
		rule := fmt.Sprintf("heartbeat.%s.interval must be shorter than heartbeat.%s.timeout", p, p)
		f("heartbeat."+p+".interval", "75s", rule)
		f("heartbeat."+p+".timeout", "25s", rule)
		f("heartbeat."+p+".timeout", "26s", "nil")
	}
	f("heartbeat.poll.timeout", "5s", "nil")
	f("heartbeat.timeout", "90s", "heartbeat.")
}

func TestWhoLetsMessagesWaitIsClosed(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "100ms")
	r.Stuck("u")
	good := r.WS("user=good")
	for i := range 3 {
		r.Send("u", fmt.Sprint(i), slab.Meta{})
	}
	r.Eventually("they wait", func() bool { return r.Conns.Cols.Queued[1] == 4 })
	r.SetKnob("slow.wait_max", "1s")
	r.Eventually("closed", r.Closed(push.CloseSlow))
	rows := r.Node.Meters.Closed.List(push.CloseSlow, 0)
	if len(rows) != 1 || rows[0].User != "u" || rows[0].Queued != 4 || !strings.Contains(rows[0].Detail, "slow.wait_max is 1s") {
		t.Errorf("closed %+v, want u with 4 waiting and the knob's name", rows)
	}
	r.Send("good", "1", slab.Meta{})
	good.ExpectData("1")
}

func TestAWaitTooShortToNoticeIsRefused(t *testing.T) {
	r := sessiontest.New(t)
	for value, fine := range map[string]bool{"0s": true, "999ms": false, "1s": true} {
		if _, err := r.Knobs.Check("slow.wait_max", value); fine != (err == nil) {
			t.Errorf("slow.wait_max=%s: %v", value, err)
		}
	}
}
