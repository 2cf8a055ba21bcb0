package wire

import "testing"

func TestDataHead(t *testing.T) {
	f := func(frame Frame, want string) {
		t.Helper()
		if got := string(AppendDataHead(nil, &frame)); got != want || DataHeadLen(&frame) != len(want) {
			t.Errorf("%+v: %s of %d, want %s of %d", frame, got, DataHeadLen(&frame), want, len(want))
		}
	}
	f(Frame{Seq: 1}, `{"seq":1,`)
	f(Frame{Seq: 99, Epoch: "unused"}, `{"seq":99,`)
	f(Frame{Seq: 100, Pos: 10, Epoch: "k3"}, `{"seq":100,"pos":"k3-10",`)
	f(Frame{Seq: 1<<32 - 1, Pos: 1<<32 - 1, Epoch: "a"}, `{"seq":4294967295,"pos":"a-4294967295",`)
}

func TestChunkHead(t *testing.T) {
	f := func(n int, want string) {
		t.Helper()
		if got := string(AppendChunkHead(nil, n)); got != want+"\r\n" {
			t.Errorf("AppendChunkHead(%d) = %q, want %q", n, got, want)
		}
	}
	f(1, "1")
	f(15, "f")
	f(16, "10")
	f(255, "ff")
	f(256, "100")
	f(1<<24, "1000000")
	f(0xabcdef, "abcdef")
}

func TestParsePos(t *testing.T) {
	f := func(in string, want Pos, ok bool) {
		t.Helper()
		p, good := ParsePos(in)
		if p != want || good != ok {
			t.Errorf("ParsePos(%q) = %+v, %v; want %+v, %v", in, p, good, want, ok)
		}
		if ok && string(p.Append(nil)) != in {
			t.Errorf("Append of %+v is not %q", p, in)
		}
	}
	f("k3x9-17", Pos{Epoch: "k3x9", N: 17}, true)
	f("k3x9-17-4", Pos{"k3x9", 17, 4, 0, 0, 0, ""}, true)
	f("k3x9-17-4-9", Pos{"k3x9", 17, 4, 9, 0, 0, ""}, true)
	f("k3x9-17-0-9", Pos{"k3x9", 17, 0, 9, 0, 0, ""}, true)
	f("k3x9-17-0-0-9", Pos{"k3x9", 17, 0, 0, 9, 0, ""}, true)
	f("k3x9.t7_ab_c-17", Pos{Epoch: "k3x9", N: 17, Proof: ".t7_ab_c"}, true)
	f("0-0", Pos{Epoch: "0"}, true)
	f("0123456789abcdef-4294967295-18446744073709551615", Pos{"0123456789", 1<<32 - 1, 1<<64 - 1, 0, 0, 623714775, ""}, true)
	f("0123456789abcdef-1", Pos{Epoch: "0123456789abcdef", N: 1}, true)
	f("mfx2k1ab00000z-1-2", Pos{Epoch: "mfx2k1ab", N: 1, Stored: 2, Owner: 35}, true)
	for _, bad := range []string{"", "-", "a", "a-", "-1", "a--1", "a-+1", "a-01", "a-00", "a-1 ", "a-1-", "a-1-0", "a-1-02", "a-1-2-0", "a-1-2-3-4-5", "a-1-18446744073709551616", "A-1", "a.B-1", "a-4294967296", "0123456789abcdefg-1", "a-1_0"} {
		f(bad, Pos{}, false)
	}
}
