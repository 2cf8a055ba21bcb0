package sessiontest

import (
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Reluctant opens a client whose socket takes little and reads up to its hello.
func (r *Rig) Reluctant(p push.Proto, rcvbuf int) *Raw {
	r.T.Helper()
	c := r.RawBuffer(rcvbuf)
	if p == push.ProtoWS {
		c.Upgrade("user=u")
	} else {
		c.Send(Request(p, "user=u"))
		for line := ""; !strings.Contains(line, `"type":"hello"`); {
			var err error
			if line, err = c.Reader.ReadString('\n'); err != nil {
				r.T.Fatal(err)
			}
		}
		if p == push.ProtoSSE {
			_, _ = c.Reader.ReadString('\n')
		}
		_, _ = c.Reader.ReadString('\n') // end of the chunk
	}
	r.Do(func() {
		fd := r.Conns.Conn(1).FD()
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, 1)
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, 1)
	})
	return c
}

// Blocked opens a WebSocket whose socket takes no more, with messages waiting.
func (r *Rig) Blocked(user string, n, size int) *Raw {
	r.T.Helper()
	c := r.RawBuffer(64 << 10).Upgrade("user=" + user)
	r.SmallSendBuffers()
	for range n {
		r.Send(user, `"`+Pad(size)+`"`, slab.Meta{})
	}
	r.Full()
	return c
}

// Full waits until some socket takes no more. The kernel may take a little more
// later, when it has moved bytes from one buffer to the other.
func (r *Rig) Full() {
	r.T.Helper()
	r.Eventually("the socket is full", func() bool {
		blocked := false
		for s := uint32(1); s < r.Conns.High(); s++ {
			record := r.Conns.Conn(s)
			blocked = blocked || record.Is(conn.FlagBlocked) && record.Queue.Count > 0
		}
		return blocked && r.Loop.Inbox() == 0
	})
}

// claimTokens verifies tokens of the form "ann groups=a,b binds= logins=bob ttl=1h".
type claimTokens struct{}

func (claimTokens) Verify(token string, _ time.Duration) (auth.Identity, error) {
	words := strings.Fields(token)
	id := auth.Identity{Users: words[:1], Expires: time.Now().Add(100 * time.Hour)}
	for _, claim := range words[1:] {
		name, value, _ := strings.Cut(claim, "=")
		list := append([]string{}, strings.Fields(strings.ReplaceAll(value, ",", " "))...)
		switch name {
		case "groups":
			id.Groups = list
		case "binds":
			id.Binds = list
		case "logins":
			id.Logins = list
		case "sid":
			id.Login = push.LoginOf(value)
		case "iat": // µs since 1970
			id.Issued, _ = strconv.ParseInt(value, 10, 64)
		case "ttl":
			ttl, _ := time.ParseDuration(value)
			id.Expires = time.Now().Add(ttl)
		}
	}
	return id, nil
}

func TokenRig(t *testing.T) *Rig {
	return StartWith(t, false, func(s *conn.Shared) {
		s.Access.Verifier, s.Apps = claimTokens{}, apps.New(knob.NewRegistry(), []string{"shop", "chat"})
	}, "groups.open", "on")
}

var Protos = []push.Proto{push.ProtoWS, push.ProtoSSE, push.ProtoStream, push.ProtoPoll}

func PublishAll(r *Rig, user string, n int) {
	rnd := rand.New(rand.NewPCG(uint64(n), uint64(len(user))))
	for i := range n {
		if err := r.Publish(user, strconv.Itoa(i), slab.Meta{}); err != nil {
			r.T.Error(err)
			return
		}
		for range rnd.IntN(4) {
			runtime.Gosched()
		}
	}
}

func Pad(n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = 'x'
	}
	return string(b)
}

// Stuck opens a WebSocket whose socket is full, with nothing but the frame
// under way in its queue; n is the number of messages until then.
func (r *Rig) Stuck(user string) (c *Raw, n int) {
	r.T.Helper()
	c = r.RawBuffer(16 << 10).Upgrade("user=" + user)
	r.SmallSendBuffers()
	conn := r.Conns.Conn(1)
	for still := 0; still < 300; { // the kernel moves bytes for up to a retransmission
		add := false
		r.Do(func() { add = conn.Queue.Count == 0 && r.Loop.Inbox() == 0 })
		if still++; add {
			r.Send(user, `"`+Pad(32<<10)+`"`, slab.Meta{})
			n, still = n+1, 0
		}
		r.Eventually("taken", func() bool { return int(conn.Queue.Seq) == n })
		if !add {
			r.idle()
		}
	}
	return c, n
}

// Grow lengthens the table by n free slots, as if that many clients had connected and left.
func (r *Rig) Grow(n int) {
	r.Do(func() { r.Conns.FinishTakeOver(append(r.Conns.Generations(), make([]uint64, n)...)) })
}

// State returns what the input and output would hand over for a connection. Call it on the loop.
func (r *Rig) State(slot uint32) (d handover.Conn) {
	r.In.HandOver(slot, &d)
	r.Out.HandOver(slot, r.Conns.Conn(slot), &d)
	return d
}
