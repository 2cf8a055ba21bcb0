package wstest

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// All is every scenario, a few hundred, in the order of the groups.
func All() []Scenario {
	return slices.Concat(framing(), pings(), reservedBits(), opcodes(), fragmentation(), utf8Scenarios(), closes(), automatic())
}

// group makes scenarios of one group.
type group struct {
	number string
	list   []Scenario
}

func (g *group) add(name string, send [][]byte, want ...Want) {
	g.list = append(g.list, Scenario{Group: g.number, Name: name, Send: send, Want: want})
}

// framing walks the lengths at which the header grows.
func framing() []Scenario {
	g := group{number: "1"}
	for _, n := range []int{0, 125, 126, 127, 128, 65535, 65536} {
		body := strings.Repeat("*", n)
		g.add(fmt.Sprintf("text of %d bytes", n), [][]byte{whole(Text, body)}, text(body))
		body = strings.Repeat("\xfe", n)
		g.add(fmt.Sprintf("binary of %d bytes", n), [][]byte{whole(Binary, body)}, binMsg(body))
	}
	for _, head := range [][]byte{
		{0x81, 0xfe, 0, 125},                            // 16 bits for what 7 can say
		{0x81, 0xff, 0, 0, 0, 0, 0, 0, 0, 125},          // 64 bits for what 7 can say
		{0x81, 0xff, 0, 0, 0, 0, 0, 0, 0xff, 0xff},      // 64 bits for what 16 can say
		{0x81, 0xff, 0x80, 0, 0, 0, 0, 0, 0, 0},         // highest bit
		{0x81, 0x02, 'h', 'i'}, {0x89, 0}, {0x88, 0x00}, // not masked
	} {
		g.add(fmt.Sprintf("header % x", head), [][]byte{head}, violation)
	}
	for _, size := range []uint64{1 << 30, 1 << 40, 1<<63 - 1} {
		head := binary.BigEndian.AppendUint64([]byte{0x82, 0xff}, size)
		g.add(fmt.Sprintf("header claims %d bytes", size), [][]byte{whole(Text, "before"), head},
			text("before"), Want{Kind: Close, Codes: []uint16{1009}})
	}
	return g.list
}

func pings() []Scenario {
	g := group{number: "2"}
	longest := strings.Repeat("\xfe", 125)
	for _, body := range []string{"", "Hello, world!", "\x00\xff\xfe\xfd\xfc\xfb\x00\xff", longest} {
		g.add(fmt.Sprintf("ping %+.20q of %d bytes", body, len(body)), [][]byte{whole(PingOp, body)}, pong(body))
	}
	g.add("ping of 126 bytes", [][]byte{whole(PingOp, longest+"\xfe")}, violation)
	g.add("unsolicited pong", [][]byte{whole(PongOp, "")})
	g.add("unsolicited pong with payload", [][]byte{whole(PongOp, "unsolicited")})
	g.add("unsolicited pong, then ping", [][]byte{whole(PongOp, "unsolicited"), whole(PingOp, "ping")}, pong("ping"))
	var ten [][]byte
	var answers []Want
	for i := range 10 {
		body := fmt.Sprintf("payload-%d", i)
		ten, answers = append(ten, whole(PingOp, body)), append(answers, pong(body))
	}
	g.add("ten pings", ten, answers...)
	return g.list
}

func reservedBits() []Scenario {
	g := group{number: "3"}
	for rsv := byte(1); rsv <= 7; rsv++ {
		for _, op := range []byte{Text, Binary, PingOp, PongOp, CloseOp} {
			name := fmt.Sprintf("RSV %d on opcode %d", rsv, op)
			bad := Frame(true, rsv, op, "*")
			g.add(name, [][]byte{bad}, violation)
			g.add(name+" after a good text", [][]byte{whole(Text, "good"), bad, whole(PingOp, "")}, text("good"), violation)
		}
		g.add(fmt.Sprintf("RSV %d on a continuation", rsv),
			[][]byte{part(Text, "a"), Frame(true, rsv, Continuation, "b")}, violation)
		g.add(fmt.Sprintf("RSV %d, first byte only", rsv), [][]byte{{0x81 | rsv<<4}}, violation)
	}
	return g.list
}

func opcodes() []Scenario {
	g := group{number: "4"}
	for _, op := range []byte{3, 4, 5, 6, 7, 11, 12, 13, 14, 15} {
		for _, body := range []string{"", "reserved opcode payload"} {
			name := fmt.Sprintf("reserved opcode %d with %d bytes", op, len(body))
			g.add(name, [][]byte{whole(op, body)}, violation)
			g.add(name+" after a good text", [][]byte{whole(Text, "good"), whole(op, body), whole(PingOp, "")}, text("good"), violation)
		}
	}
	return g.list
}

func fragmentation() []Scenario {
	g := group{number: "5"}
	g.add("fragmented ping", [][]byte{part(PingOp, "frag"), whole(Continuation, "ment")}, violation)
	g.add("fragmented pong", [][]byte{part(PongOp, "frag"), whole(Continuation, "ment")}, violation)
	g.add("fragmented close", [][]byte{part(CloseOp, "\x03\xe8"), whole(Continuation, "bye")}, violation)
	g.add("text in two", [][]byte{part(Text, "frag"), whole(Continuation, "ment")}, text("fragment"))
	g.add("binary in two", [][]byte{part(Binary, "\xff"), whole(Continuation, "\xfe")}, binMsg("\xff\xfe"))
	g.add("ping in between", [][]byte{part(Text, "frag"), whole(PingOp, "now"), whole(Continuation, "ment")}, pong("now"), text("fragment"))
	g.add("pong in between", [][]byte{part(Text, "frag"), whole(PongOp, "now"), whole(Continuation, "ment")}, text("fragment"))
	g.add("ping answered before the message ends", [][]byte{part(Text, "frag"), whole(PingOp, "now")}, pong("now"))
	g.add("close in between", [][]byte{part(Text, "frag"), closing(1000, "")}, goodbye(1000))
	for _, fin := range []bool{true, false} {
		bad := Frame(fin, 0, Continuation, "nothing to continue")
		g.add(fmt.Sprintf("continuation of nothing, FIN %v", fin), [][]byte{bad, whole(Text, "hello")}, violation)
		g.add(fmt.Sprintf("continuation after a whole text, FIN %v", fin), [][]byte{whole(Text, "hello"), bad}, text("hello"), violation)
		g.add(fmt.Sprintf("continuation after a fragmented text, FIN %v", fin),
			[][]byte{part(Text, "a"), whole(Continuation, "b"), bad}, text("ab"), violation)
	}
	for _, op := range []byte{Text, Binary} {
		g.add(fmt.Sprintf("second fragment with opcode %d", op), [][]byte{part(Text, "frag"), whole(op, "ment")}, violation)
		g.add(fmt.Sprintf("new fragmented message with opcode %d", op), [][]byte{part(Text, "frag"), part(op, "ment")}, violation)
	}
	five := [][]byte{part(Text, "fragment1"), part(Continuation, "fragment2"), whole(PingOp, "ping1"),
		part(Continuation, "fragment3"), part(Continuation, "fragment4"), whole(PingOp, "ping2"), whole(Continuation, "fragment5")}
	g.add("five fragments with pings", five, pong("ping1"), pong("ping2"), text("fragment1fragment2fragment3fragment4fragment5"))
	g.add("five fragments with pings, twice", slices.Concat(five, five),
		pong("ping1"), pong("ping2"), text("fragment1fragment2fragment3fragment4fragment5"),
		pong("ping1"), pong("ping2"), text("fragment1fragment2fragment3fragment4fragment5"))
	g.add("five fragments, then a loose continuation", append(slices.Clone(five), part(Continuation, "fragment6")),
		pong("ping1"), pong("ping2"), text("fragment1fragment2fragment3fragment4fragment5"), violation)
	g.add("empty fragments only", [][]byte{part(Text, ""), part(Continuation, ""), whole(Continuation, "")}, text(""))
	g.add("empty first and last", [][]byte{part(Text, ""), part(Continuation, "middle"), whole(Continuation, "")}, text("middle"))
	return g.list
}

// automatic is group 10: a message as a client library cuts it by itself.
func automatic() []Scenario {
	g := group{number: "10"}
	body := strings.Repeat("*", 65536)
	op, rest := Text, body
	var send [][]byte
	for len(rest) > 1300 {
		send, op, rest = append(send, part(op, rest[:1300])), Continuation, rest[1300:]
	}
	g.add("65536 bytes in fragments of 1300", append(send, whole(op, rest)), text(body))
	return g.list
}

func closes() []Scenario {
	g := group{number: "7"}
	bye := closing(1000, "")
	g.add("message, then close", [][]byte{whole(Text, "hello"), bye}, text("hello"), goodbye(1000))
	g.add("close twice", [][]byte{bye, bye}, goodbye(1000))
	g.add("ping after close", [][]byte{bye, whole(PingOp, "late")}, goodbye(1000))
	g.add("text after close", [][]byte{bye, whole(Text, "late")}, goodbye(1000))
	g.add("violation after close", [][]byte{bye, Frame(true, 7, 15, "late")}, goodbye(1000))
	g.add("fragment, close, last fragment", [][]byte{part(Text, "frag"), bye, whole(Continuation, "ment")}, goodbye(1000))
	long := strings.Repeat("a", 256<<10)
	g.add("256 KB, close, ping", [][]byte{whole(Text, long), bye, whole(PingOp, "late")}, text(long), goodbye(1000))

	g.add("no payload", [][]byte{whole(CloseOp, "")}, Want{Kind: Close, Codes: []uint16{0, 1000}})
	g.add("payload of one byte", [][]byte{whole(CloseOp, "a")}, violation)
	g.add("code only", [][]byte{bye}, goodbye(1000))
	g.add("code and reason", [][]byte{closing(1000, "Hello World!")}, goodbye(1000))
	g.add("reason of 123 bytes", [][]byte{closing(1000, strings.Repeat("*", 123))}, goodbye(1000))
	g.add("reason of 124 bytes", [][]byte{closing(1000, strings.Repeat("*", 124))}, violation)
	for _, s := range brokenText {
		g.add(fmt.Sprintf("reason %+q", s), [][]byte{closing(1000, s)}, notUTF8)
	}
	for _, s := range unfinishedText {
		g.add(fmt.Sprintf("reason %+q", s), [][]byte{closing(1000, s)}, notUTF8)
	}
	for _, code := range []uint16{1000, 1001, 1002, 1003, 1007, 1008, 1009, 1010, 1011, 1012, 1013, 1014, 3000, 3999, 4000, 4999} {
		g.add(fmt.Sprintf("valid code %d", code), [][]byte{closing(code, "reason")}, goodbye(code))
	}
	for _, code := range []uint16{0, 999, 1004, 1005, 1006, 1015, 1016, 1100, 2000, 2999, 5000, 65535} {
		g.add(fmt.Sprintf("invalid code %d", code), [][]byte{closing(code, "")}, violation)
		g.add(fmt.Sprintf("invalid code %d with reason", code), [][]byte{closing(code, "reason")}, violation)
	}
	return g.list
}

// validText are texts a server must accept: boundary values of each length,
// non-characters, and text in several scripts (group 6.5 to 6.23).
var validText = []string{
	"Hello-µ@ßöäüàá-UTF-8!!", "κόσμε", "日本語", "\U0001F600", "\x00", "\x7f",
	"\u0080", "\u07ff", "\u0800", "\u0fff", "\u1000", "\uffff",
	"\U00010000", "\U000FFFFF", "\U00100000", "\U0010FFFF",
	"\ud7ff", "\ue000", "\ufffd", "\ufffe", "\ufdd0", "\ufdef", "\ufeff",
	"\U0001FFFE", "\U0001FFFF", "\U0002FFFE", "\U0003FFFE", "\U0008FFFF", "\U000FFFFE", "\U0010FFFE",
}

// brokenText are bytes that are never a part of UTF-8; a server must refuse
// them as soon as the last byte of the first bad sequence listed here is there.
var brokenText = []string{
	// lone continuation bytes
	"\x80", "\xbf", "\x80\xbf", "\x80\xbf\x80\xbf\x80\xbf\x80",
	// lead bytes followed by something else
	"\xc2 ", "\xdf ", "\xe0 ", "\xef ", "\xf0 ", "\xf4 ", "\xe2\x82 ", "\xf0\x9f\x98 ", "\xe2\x82\xe2", "\xf0\x9f\xf0",
	// bytes that never occur
	"\xfe", "\xff", "\xfe\xfe\xff\xff", "\xf5\x80\x80\x80", "\xf7\xbf\xbf\xbf",
	// five and six byte forms
	"\xf8\x88\x80\x80\x80", "\xfb\xbf\xbf\xbf\xbf", "\xfc\x84\x80\x80\x80\x80", "\xfd\xbf\xbf\xbf\xbf\xbf",
	// overlong forms
	"\xc0\x80", "\xc0\xaf", "\xc1\xbf", "\xe0\x80\x80", "\xe0\x80\xaf", "\xe0\x9f\xbf",
	"\xf0\x80\x80\x80", "\xf0\x80\x80\xaf", "\xf0\x8f\xbf\xbf", "\xf8\x80\x80\x80\xaf", "\xfc\x80\x80\x80\x80\xaf",
	// surrogates, single and in pairs
	"\xed\xa0\x80", "\xed\xad\xbf", "\xed\xae\x80", "\xed\xaf\xbf", "\xed\xb0\x80", "\xed\xbe\x80", "\xed\xbf\xbf",
	"\xed\xa0\x80\xed\xb0\x80", "\xed\xaf\xbf\xed\xbf\xbf",
	// above U+10FFFF
	"\xf4\x90\x80\x80", "\xf4\xbf\xbf\xbf",
	// the classic of the public suite: text with a surrogate inside
	"κόσμε\xed\xa0\x80edited",
}

// unfinishedText begin a character and do not end it.
var unfinishedText = []string{
	"\xc2", "\xdf", "\xe0\xa0", "\xe1", "\xe1\x80", "\xed\x9f", "\xef\xbf", "\xf0\x90", "\xf0\x90\x80", "\xf1", "\xf4\x8f\xbf", "κόσμ\xce",
}

func utf8Scenarios() []Scenario {
	g := group{number: "6"}
	for _, s := range validText {
		name := fmt.Sprintf("valid %+q", s)
		g.add(name, [][]byte{whole(Text, s)}, text(s))
		g.add(name+" a byte per fragment", fragments(s), text(s))
		g.add(name+" within long text", [][]byte{whole(Text, pad+s+pad)}, text(pad+s+pad))
	}
	for _, s := range brokenText {
		name := fmt.Sprintf("broken %+q", s)
		g.add(name, [][]byte{whole(Text, s)}, notUTF8)
		g.add(name+" a byte per fragment", fragments(s), notUTF8)
		g.add(name+" fail fast", [][]byte{truncated(whole(Text, pad+s+pad), len(pad))}, notUTF8)
		g.add(name+" after a good text", [][]byte{whole(Text, "good"), part(Text, s), whole(PingOp, "")}, text("good"), notUTF8)
	}
	for _, s := range unfinishedText {
		name := fmt.Sprintf("unfinished %+q", s)
		g.add(name, [][]byte{whole(Text, s)}, notUTF8)
		g.add(name+" a byte per fragment", fragments(s), notUTF8)
		g.add(name+" then an empty fragment", [][]byte{part(Text, s), whole(Continuation, "")}, notUTF8)
		g.add(name+" waits for the rest", [][]byte{part(Text, s), whole(PingOp, "x")}, pong("x"))
	}
	g.add("split between characters", [][]byte{part(Text, "κό"), whole(Continuation, "σμε")}, text("κόσμε"))
	g.add("split within a character", [][]byte{part(Text, "κ\xcf"), whole(Continuation, "\x8cσμε")}, text("κόσμε"))
	g.add("ping within a character", [][]byte{part(Text, "\xce"), whole(PingOp, "\xff"), whole(Continuation, "\xba")}, pong("\xff"), text("κ"))
	g.add("next message starts anew", [][]byte{whole(Text, "κ"), whole(Binary, "\xff"), whole(Text, "λ")}, text("κ"), binMsg("\xff"), text("λ"))
	g.add("binary is not text", [][]byte{part(Binary, "\xce"), whole(Continuation, "\xff")}, binMsg("\xce\xff"))
	return g.list
}

// pad is longer than what word-wise code takes at once.
var pad = strings.Repeat("padding, ", 9)

func fragments(s string) [][]byte {
	var send [][]byte
	op := Text
	for i := range len(s) {
		send, op = append(send, Frame(i == len(s)-1, 0, op, s[i:i+1])), Continuation
	}
	return send
}
