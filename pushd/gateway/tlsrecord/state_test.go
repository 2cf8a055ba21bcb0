package tlsrecord

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unsafe"
)

func TestStateIsSmallAndFlat(t *testing.T) {
	if n := unsafe.Sizeof(State{}); n != 216 {
		t.Errorf("a State has %d bytes: tell the package comment and docs/internals/node.md", n)
	}
	var pointers func(reflect.Type) bool
	pointers = func(x reflect.Type) bool {
		switch x.Kind() {
		case reflect.Struct:
			for i := range x.NumField() {
				if pointers(x.Field(i).Type) {
					return true
				}
			}
			return false
		case reflect.Array:
			return pointers(x.Elem())
		}
		return x.Kind() > reflect.Complex128
	}
	if pointers(reflect.TypeFor[State]()) {
		t.Error("a State holds a pointer")
	}
}

// two returns both ends of a connection.
func two(t testing.TB) (server, client *State, c *Ciphers) {
	p := handshake(t, suites[0].id, nil)
	return &p.s, &p.client, p.c
}

func must(t testing.TB) func([]byte, error) []byte {
	return func(b []byte, err error) []byte {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
}

func TestSecretsAreNotPrinted(t *testing.T) {
	s, _, c := two(t)
	must(t)(s.Seal(c, nil, []byte("x")))
	secret := fmt.Sprintf("%x", s.out.key[:4])
	for _, f := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d"} {
		for _, v := range []any{s, *s, struct{ S State }{*s}, []State{*s}} {
			if got := fmt.Sprintf(f, v); strings.Contains(got, secret) || strings.Contains(got, fmt.Sprintf("%d %d", s.out.key[0], s.out.key[1])) {
				t.Errorf("%s of %T prints a key", f, v)
			}
		}
	}
	s.Wipe(c)
	if *s != (State{}) || c.kept != [256]kept{} {
		t.Error("Wipe leaves something")
	}
}

// What was sealed has used its numbers up, even if nobody sends it.
func TestNoNumberTwice(t *testing.T) {
	s, _, c := two(t)
	seen := map[string]bool{}
	for i := range 50 {
		before := s.out.seq
		record := must(t)(s.Seal(c, nil, make([]byte, 20)))
		if s.out.seq != before+1 || seen[string(record)] {
			t.Fatalf("record %d: number %d after %d", i, s.out.seq, before)
		}
		seen[string(record)] = true
	}
}

func TestKeysAreRenewedInTime(t *testing.T) {
	s, client, c := two(t)
	s.out.seq, client.in.seq = renewAfter-1, renewAfter-1
	key := s.out.key
	wire := must(t)(s.Seal(c, nil, make([]byte, 3*contentMax)))
	if s.out.key == key || s.out.seq != 2 {
		t.Errorf("after the last number: the same keys %t, number %d", s.out.key == key, s.out.seq)
	}
	got, n, err := client.Open(c, wire)
	if err != nil || n != len(wire) || len(got) != 3*contentMax {
		t.Errorf("read %d bytes of %d: %v", len(got), 3*contentMax, err)
	}
}

func TestSize(t *testing.T) {
	s, client, c := two(t)
	for _, n := range []int{0, 1, contentMax, contentMax + 1, 5 * contentMax} {
		s.flags |= updateOwed
		s.out.seq, client.in.seq = renewAfter, renewAfter
		want := bytes.Repeat([]byte{'x'}, n)
		wire := must(t)(s.Seal(c, []byte("before"), want))[len("before"):]
		if len(wire) > Size(n) {
			t.Errorf("%d bytes take %d, more than Size says", n, len(wire))
		}
		if got, read, err := client.Open(c, wire); err != nil || read != len(wire) || !bytes.Equal(got, want) {
			t.Errorf("read %d bytes of %d, %v", len(got), n, err)
		}
	}
}

func TestEnd(t *testing.T) {
	s, client, c := two(t)
	data := must(t)(client.Seal(c, nil, []byte("last")))
	wire := must(t)(client.CloseNotify(c, data))
	got, n, err := s.Open(c, append(wire, "more"...))
	if string(got) != "last" || n != len(wire) || err != io.EOF {
		t.Errorf("read %q of %d bytes, %v", got, n, err)
	}
	if _, err := client.Seal(c, nil, []byte("x")); err == nil {
		t.Error("sealed after close_notify")
	}
	// The other side may still speak, and closes once.
	must(t)(s.Seal(c, nil, []byte("x")))
	if first, second := must(t)(s.CloseNotify(c, nil)), must(t)(s.CloseNotify(c, nil)); len(first) != Overhead+2 || len(second) != 0 {
		t.Errorf("close_notify of %d and %d bytes", len(first), len(second))
	}
}

// A connection moves in the middle of everything: a KeyUpdate that has come in
// part, an answer that is owed.
func TestMarshal(t *testing.T) {
	s, client, c := two(t)
	half := func(content ...byte) []byte { return must(t)(client.record(c, nil, typeHandshake, content)) }
	ask := must(t)(client.renew(c, nil, true))
	if _, _, err := s.Open(c, append(ask, half(typeKeyUpdate, 0)...)); err != nil || !s.Owes() {
		t.Fatal(err)
	}
	mark := s.Mark()
	moved := must(t)(s.Marshal([]byte("x")))[1:]
	if len(moved) != MarshalSize {
		t.Errorf("%d bytes, want %d", len(moved), MarshalSize)
	}
	if s.Mark() != mark {
		t.Error("to be described changes a connection")
	}
	s.GiveAway()
	if _, err := s.Seal(c, nil, []byte("x")); err != errGone {
		t.Errorf("sealed after it was handed over: %v", err)
	}
	if _, _, err := s.Open(c, nil); err != errGone {
		t.Errorf("opened after it was handed over: %v", err)
	}
	if again, err := s.Marshal(nil); err == nil || len(again) > 0 {
		t.Error("handed over twice")
	}
	s.TakeBack()
	must(t)(s.Marshal(nil)) // nobody wanted it at first
	var next State
	if err := next.Unmarshal(moved); err != nil {
		t.Fatal(err)
	}
	wire := half(0, 1, 0)
	if err := c.next(&client.out, client.suite); err != nil {
		t.Fatal(err)
	}
	wire = must(t)(client.Seal(c, wire, []byte("to the successor")))
	if got, _, err := next.Open(c, wire); err != nil || string(got) != "to the successor" {
		t.Errorf("the successor reads %q, %v", got, err)
	}
	answer := must(t)(next.Seal(c, nil, []byte("from it")))
	if got, _, err := client.Open(c, answer); err != nil || string(got) != "from it" {
		t.Errorf("the client reads %q, %v", got, err)
	}
}

func TestUnmarshalRefuses(t *testing.T) {
	s, _, _ := two(t)
	good := must(t)(s.Marshal(nil))
	change := func(i int, b byte) []byte { g := slices.Clone(good); g[i] = b; return g }
	for _, bad := range [][]byte{nil, good[:MarshalSize-1], change(0, 2), change(1, 0), change(1, 4), change(2, 255), change(4, 99), change(5, 5)} {
		if err := s.Unmarshal(bad); err == nil {
			t.Errorf("takes %x…", bad[:min(6, len(bad))])
		}
	}
	if err := s.Unmarshal(good); err != nil {
		t.Error(err)
	}
}

func TestNothingIsAllocated(t *testing.T) {
	s, client, c := two(t)
	message, wire := make([]byte, 200), make([]byte, 0, Size(200))
	if n := testing.AllocsPerRun(100, func() {
		wire, _ = s.Seal(c, wire[:0], message)
		if got, _, err := client.Open(c, wire); len(got) != len(message) || err != nil {
			t.Fatal(len(got), err)
		}
	}); n != 0 {
		t.Errorf("%v allocations per message of a busy connection", n)
	}
}

func TestFIPSIsLeftToCryptoTLS(t *testing.T) {
	if os.Getenv("GODEBUG") == "fips140=on" {
		if err := SelfTest(); err != errFIPS {
			t.Errorf("in FIPS mode: %v", err)
		}
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestFIPSIsLeftToCryptoTLS$")
	cmd.Env = append(os.Environ(), "GODEBUG=fips140=on")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
