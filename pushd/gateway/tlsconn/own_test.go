package tlsconn

import (
	"bytes"
	"crypto/tls"
	"net"
	"os"
	"strings"
	"testing"
	"unsafe"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// shake has a client shake hands with own, in slot 1, over a real socket.
func shake(t *testing.T, o *own) (client *tls.Conn, socket net.Conn) {
	t.Helper()
	files := tlstest.New(t).Issue(t.TempDir(), "push.example")
	cert, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	trust, err := tlsfile.Client(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	trust.ServerName = "push.example"
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { raw.Close() })
	if socket, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	client = tls.Client(raw, trust)
	done := make(chan error, 1)
	go func() { done <- client.Handshake() }()
	server := tls.Server(socket, &tls.Config{Certificates: []tls.Certificate{cert}})
	if err := server.Handshake(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if err := o.put(1, server); err != nil {
		t.Fatal(err)
	}
	return client, socket
}

func newTestOwn(t *testing.T) *own {
	t.Helper()
	b, err := slab.NewBlocks("test", 256<<20)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	o, err := newOwn(77, 10, b)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { o.mapping.Close() })
	return o
}

// Records arrive in pieces of every size; nothing of them stays behind.
func TestOwnInPieces(t *testing.T) {
	o := newTestOwn(t)
	client, socket := shake(t, o)
	text := bytes.Repeat([]byte("0123456789"), 3000)
	for _, piece := range []int{1, 3, 100, 5000, 64 << 10} {
		go client.Write(text)
		var got []byte
		buf := make([]byte, piece)
		for len(got) < len(text) {
			n, err := socket.Read(buf)
			if err != nil {
				t.Fatal(err)
			}
			plain, answer, rest, err := o.Open(1, buf[:n])
			if err != nil || len(answer)+len(rest) > 0 {
				t.Fatalf("answer %x, rest %x, %v", answer, rest, err)
			}
			got = append(got, plain...)
		}
		if !bytes.Equal(got, text) {
			t.Errorf("in pieces of %d: something else", piece)
		}
		if n := o.buffers.Used(); n != 0 {
			t.Errorf("in pieces of %d: %d bytes stay behind", piece, n)
		}
	}
	// A connection that ends within a record.
	if _, _, _, err := o.Open(1, []byte{23, 3, 3}); err != nil || o.buffers.Used() == 0 {
		t.Errorf("the beginning of a record: %v, %d bytes kept", err, o.buffers.Used())
	}
	o.Free(1)
	if o.conns[1] != (owned{}) || o.buffers.Used() != 0 {
		t.Error("something stays of a connection that has ended")
	}
}

func TestSizes(t *testing.T) {
	if c, o := unsafe.Sizeof(conn{}), unsafe.Sizeof(owned{}); c != 24 || o != 224 {
		t.Errorf("%d and %d bytes for each connection: tell docs/internals/node.md", c, o)
	}
}

func TestKeysStayOutOfDumps(t *testing.T) {
	newTestOwn(t).conns[1].partLen = 1 // touched
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Skip(err)
	}
	_, mine, found := strings.Cut(string(maps), "pushd-tls-keys-77")
	_, flags, _ := strings.Cut(mine, "VmFlags:")
	if flags, _, _ = strings.Cut(flags, "\n"); !found || !strings.Contains(flags+" ", " dd ") {
		t.Errorf("flags of the mapping: %q, want dd", flags)
	}
}
