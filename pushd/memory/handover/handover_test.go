package handover

import (
	"encoding/hex"
	"errors"
	"flag"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

var update = flag.Bool("update", false, "write testdata anew: only before a release has written this format")

// full has something in every field of format 1.
func full() *Conn {
	return &Conn{Socket: true, Known: true, Slot: 4711, Proto: 1, State: 3, Flags: FlagResume | FlagExpires, Why: "kicked",
		Parts: Parts{ConnGen: 3, ConnPort: 4242, ConnOpened: 1000, ConnExpires: 3600, PositionIndex: 55, OutputDelivered: 12,
			HeartbeatLastSeen: 90_000, HeartbeatPongDelay: 2, HeartbeatUnanswered: 1, InputRefilledAt: 1001, InputAllowance: 99, InputReceived: 7,
			QueueSeq: 20, QueueSent: 12, QueueAccounted: 20, QueueHeadOff: 9, QueueSealed: 1},
		Peer: []byte{192, 0, 2, 1}, Asked: 89_000, BytesOut: 1 << 33, Drops: 4, RTT: 1500,
		In: []byte("\x81"), Message: []byte(`{"type":`), Control: []byte("rest"), Decoder: []uint64{5, 100, 0xdeadbeef, 5, 0xc3},
		Users: []string{"ann", "bob"}, Groups: []string{"all"}, Binds: new("shop:*\nnews"),
		HeadLen: 140, TLS: []byte("keys"), DropWhy: "overflow",
		Queue:   []Queued{{Msg: 64, Seq: 13, Pos: 53, At: 88_000}, {Msg: 128, Seq: 20, Pos: 55, At: 89_500}},
		Windows: []float32{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}, WindowsAt: 89_999}
}

func TestFormat1(t *testing.T) { checkFormat(t, "testdata/conn-1.hex", full()) }

func TestFormat3(t *testing.T) {
	c := full()
	c.HeartbeatPace, c.Request, c.Deflate, c.Guest, c.SID, c.Origins, c.Seats = 9, []byte("POST"), true, true, 77, []byte{3}, []byte("seats")
	c.Grants = []Grant{{Subject: "ann", Users: []string{"ann"}, Groups: []string{"all"}, Binds: new("shop:*"), Logins: []string{"eve"},
		AnyUser: true, Expires: 3600, Publishes: new(""), Info: "{}", SID: 78}, {}}
	c.Mail = []Mail{{User: 5, At: 6, Sent: 7, Pos: 8, Known: true, Unbound: true, Marks: []Mark{{13, 4}}, Came: 3, Acked: 2}, {Unread: true}}
	c.Client, c.Network, c.Dialect, c.App, c.Profile = "js/1", 2, true, "shop", []byte("profile")
	checkFormat(t, "testdata/conn-3.hex", c)
}

// What a build has written each later one reads, and writes the same.
func checkFormat(t *testing.T, file string, want *Conn) {
	e := Encode(want)
	if *update {
		if err := os.WriteFile(file, []byte(hex.EncodeToString(e)+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	golden, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(golden, []byte(e)); diff != "" {
		t.Errorf("a connection is written otherwise than in %s, which the build before may have to read:\n%s", file, diff)
	}
	var c Conn
	if err := c.Read(golden); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, &c); diff != "" {
		t.Error(diff)
	}
}

func TestFieldsOfALaterFormat(t *testing.T) {
	var e Enc
	full().Append(&e)
	e.Uint(900, 1)
	e.Text(901, "what nobody knows yet")
	var c Conn
	if err := c.Read(e); err != nil {
		t.Errorf("fields that may be skipped: %v", err)
	}
	if diff := cmp.Diff(full(), &c); diff != "" {
		t.Error(diff)
	}
	e.Uint(Must+500, 1)
	if err := c.Read(e); !errors.Is(err, ErrUnknown) {
		t.Errorf("a field that must be understood: %v, want ErrUnknown", err)
	}
	e.Text(28, "after the unknown field")
	_ = c.Read(e)
	if c.Slot != 4711 || len(c.Users) != 2 || len(c.Groups) != 2 {
		t.Errorf("who is closed has to be known: %+v", c)
	}
}

func FuzzConn(f *testing.F) {
	var e Enc
	full().Append(&e)
	f.Add([]byte(e))
	f.Fuzz(func(t *testing.T, b []byte) {
		var c, again Conn
		if c.Read(b) != nil {
			return
		}
		var e Enc
		c.Append(&e)
		if err := again.Read(e); err != nil {
			t.Fatalf("%x became %x: %v", b, e, err)
		}
	})
}

// Records come in order, with the descriptors that were put with them, however the
// kernel cuts them.
func TestLink(t *testing.T) {
	a, b, err := Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	const records = 2000
	go func() {
		defer a.Close()
		for i := range records {
			r, w, err := unixPipe()
			if err != nil {
				t.Error(err)
				return
			}
			_, _ = unix.Write(w, []byte{byte(i)})
			var e Enc
			e.Uint(1, uint64(i)+1)
			e.Bytes(2, make([]byte, i))
			if err := a.Put(KindConn, e, r); err != nil {
				t.Error(err)
				return
			}
			defer unix.Close(w)
			if i%100 == 0 { // a descriptor must be open until it is sent
				_ = a.Flush()
			}
			defer unix.Close(r)
		}
		if err := a.Flush(); err != nil {
			t.Error(err)
		}
	}()
	for i := range records {
		k, record, err := b.Next()
		if err != nil || k != KindConn {
			t.Fatalf("record %d: kind %d, %v", i, k, err)
		}
		f := Read(record)
		if !f.Next() || f.Uint != uint64(i)+1 {
			t.Fatalf("record %d says %d", i, f.Uint-1)
		}
		fd, err := b.Take()
		if err != nil {
			t.Fatal(err)
		}
		var one [1]byte
		if n, err := unix.Read(fd, one[:]); n != 1 || one[0] != byte(i) {
			t.Fatalf("descriptor %d is another: %v, %v", i, one, err)
		}
		unix.Close(fd)
	}
	if _, _, err := b.Next(); !errors.Is(err, io.EOF) {
		t.Errorf("at the end: %v, want EOF", err)
	}
}

func unixPipe() (r, w int, err error) {
	var p [2]int
	err = unix.Pipe2(p[:], unix.O_CLOEXEC)
	return p[0], p[1], err
}

func TestTryDoesNotWait(t *testing.T) {
	a, b, err := Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	defer b.Close()
	big := Enc(make([]byte, 32<<20))
	a.Add(KindMessage, big)
	if all, err := a.Try(); all || err != nil {
		t.Fatalf("32 MiB into a socket that nobody reads: all %v, %v", all, err)
	}
	done := make(chan error)
	go func() { done <- a.Flush() }()
	if _, record, err := b.Next(); err != nil || len(record) != len(big) {
		t.Errorf("%d bytes, %v", len(record), err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestIntro(t *testing.T) {
	a, b, err := Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	defer b.Close()
	said := Intro{Format: Format, Epoch: "mxx51w4r", Started: time.Unix(1_700_000_000, 5), Clock: [2]int64{1e9, -7}, Loops: 2,
		Listeners: []Listener{{Asked: "127.0.0.1:0", Addr: "127.0.0.1:4000", TLS: true, FD: -1}, {Addr: "[::]:443", Proxy: true, Inherited: true, FD: a.FD}},
		Sockets:   []Socket{{Name: "admin", Asked: "/run/a.sock", FD: a.FD}}}
	if err := said.Say(a); err != nil {
		t.Fatal(err)
	}
	var heard Intro
	if err := heard.Hear(b); err != nil {
		t.Fatal(err)
	}
	for _, fd := range []*int{&heard.Listeners[1].FD, &heard.Sockets[0].FD} {
		if *fd <= 0 {
			t.Errorf("descriptor %d", *fd)
		}
		unix.Close(*fd)
		*fd = a.FD
	}
	if diff := cmp.Diff(said, heard); diff != "" {
		t.Error(diff)
	}
}
