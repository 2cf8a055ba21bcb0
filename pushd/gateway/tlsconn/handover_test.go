package tlsconn

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

func newTestConns(t *testing.T) *Conns {
	o := newTestOwn(t)
	return &Conns{Config: Config{Server: &Server{}, Buffers: o.buffers}, conns: make([]conn, 10), known: map[uint32]certified{}, own: o}
}

// A connection goes to another process in the middle of a record from the client,
// and of one to it.
func TestHandOver(t *testing.T) {
	old, heir := newTestConns(t), newTestConns(t)
	client, socket := shake(t, old.own)
	old.conns[1] = conn{stage: stageOwn, suite: 0x1301, resumed: true}
	until := time.Unix(2e9, 0)
	old.known[1] = certified{id: auth.Identity{Users: []string{"alice"}, Expires: until}}

	go client.Write([]byte("from the client"))
	up := make([]byte, 15+22)
	if _, err := io.ReadFull(socket, up); err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := old.own.Open(1, up[:9]); err != nil {
		t.Fatal(err)
	}
	down := old.own.Seal(1, nil, []byte("to the client "))
	if _, err := socket.Write(down[:7]); err != nil {
		t.Fatal(err)
	}
	old.append(1, down[7:])

	old.HandOver(1)
	mark := old.Mark(1)
	down = old.own.Seal(1, down[:0], []byte("more "))
	if old.append(1, down); old.Mark(1) == mark {
		t.Error("a description stays good though more is sealed")
	}
	old.GiveAway(1)
	if b := old.own.Seal(1, nil, []byte("x")); len(b) != 0 {
		t.Fatalf("%d bytes are sealed by two processes", len(b))
	}
	old.TakeBack(1) // the first one died
	told := old.HandOver(1)

	if err := heir.TakeOver(3, 99, told); err != nil {
		t.Fatal(err)
	}
	plain, _, _, err := heir.own.Open(3, up[9:])
	if err != nil || string(plain) != "from the client" {
		t.Errorf("the heir reads %q, %v", plain, err)
	}
	c := &heir.conns[3]
	rest := heir.Buffers.Bytes(c.rest, int(c.len))
	if _, err := socket.Write(heir.own.Seal(3, bytes.Clone(rest), []byte("and the end"))); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len("to the client more and the end"))
	if _, err := io.ReadFull(client, got); err != nil || string(got) != "to the client more and the end" {
		t.Errorf("the client reads %q, %v", got, err)
	}
	id, ok, err := heir.Identity(3)
	if !ok || err != nil || id.Users[0] != "alice" || !id.Expires.Equal(until) {
		t.Errorf("the heir takes the client for %+v, %t, %v", id, ok, err)
	}
	if a, _ := heir.About(3); a != (About{"1.3", "TLS_AES_128_GCM_SHA256", true}) {
		t.Errorf("%+v", a)
	}
	old.Free(1)
	heir.Free(3)
	if n := old.Buffers.Used() + heir.Buffers.Used(); n != 0 || heir.Server.own.Load() != 0 {
		t.Errorf("%d bytes and %d connections stay behind", n, heir.Server.own.Load())
	}
}

func TestHandOverRefuses(t *testing.T) {
	c := newTestConns(t)
	if b := c.HandOver(1); b != nil || c.Stays(1) {
		t.Errorf("without TLS: %x", b)
	}
	for _, s := range []stage{stageShaking, stageLibrary} {
		c.conns[2].stage = s
		if !c.Stays(2) {
			t.Errorf("stage %d may be handed over", s)
		}
		if err := newTestConns(t).TakeOver(2, 1, c.HandOver(2)); err == nil {
			t.Errorf("stage %d is handed over", s)
		}
	}
	if err := (*Conns)(nil).TakeOver(1, 1, nil); err == nil {
		t.Error("taken over by a node without TLS")
	}
	if err := c.TakeOver(3, 1, []byte{0xff}); err == nil {
		t.Error("taken over without keys")
	}
}
