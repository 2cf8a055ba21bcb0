package knob

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// sample has one knob of each kind with wide ranges.
func sample() *Registry {
	r := NewRegistry()
	r.Int(Spec{Name: "queue.messages_max", Unit: "messages"}, 512, -10, 1<<40)
	r.Int(Spec{Name: "gc.percent", Unit: "percent"}, 100, 10, 1000)
	r.Bytes(Spec{Name: "queue.bytes_max"}, 64<<10, 0, 1<<50)
	r.Duration(Spec{Name: "heartbeat.ping"}, 25*time.Second, 0, 2400*time.Hour)
	r.Float(Spec{Name: "tap.sample", Unit: "percent"}, 0, 0, 100)
	r.Float(Spec{Name: "drain.spread"}, 1, -1e300, 1e300)
	r.Int(Spec{Name: "read.rate_max", Unit: "messages/s"}, 0, 0, 1e6)
	r.Bytes(Spec{Name: "tap.bytes_rate_max"}, 0, 0, 1<<30)
	r.Bool(Spec{Name: "tap.on"}, false)
	r.Enum(Spec{Name: "queue.policy"}, 0, []string{"drop-oldest", "drop-newest", "coalesce", "disconnect"})
	return r
}

func TestTextForms(t *testing.T) {
	r := sample()
	f := func(name, text, want string) {
		t.Helper()
		c, err := r.Check(name, text)
		if err != nil || c.New != want {
			t.Errorf("Check(%s, %q) = %q, %v; want %q", name, text, c.New, err, want)
		}
	}
	f("queue.messages_max", "1024", "1024")
	f("queue.messages_max", " 1,024 ", "1024")
	f("queue.messages_max", "1_048_576", "1048576")
	f("queue.messages_max", "10k", "10000")
	f("queue.messages_max", "1.5M", "1500000")
	f("queue.messages_max", "256 messages", "256")
	f("queue.messages_max", "-3", "-3")
	f("queue.messages_max", "2m", "2000000")
	f("queue.messages_max", "1e5", "100000")
	f("read.rate_max", "1,000/s", "1000")
	f("read.rate_max", "100 messages/s", "100")
	f("tap.bytes_rate_max", "2.4 MB/s", "2400KB")
	f("queue.bytes_max", "512Mi", "512MiB")
	f("gc.percent", "400%", "400%")
	f("gc.percent", "400", "400%")
	f("gc.percent", "400 percent", "400%")
	f("queue.bytes_max", "65536", "64KiB")
	f("queue.bytes_max", "64KiB", "64KiB")
	f("queue.bytes_max", "64 kib", "64KiB")
	f("queue.bytes_max", "64KB", "64KB")
	f("queue.bytes_max", "1.5MiB", "1536KiB")
	f("queue.bytes_max", "1500", "1500B")
	f("queue.bytes_max", "2TiB", "2TiB")
	f("queue.bytes_max", "0", "0B")
	f("heartbeat.ping", "250ms", "250ms")
	f("heartbeat.ping", "1m30s", "1m30s")
	f("heartbeat.ping", "1m 30s", "1m30s")
	f("heartbeat.ping", "60m", "1h")
	f("heartbeat.ping", "2d", "48h")
	f("heartbeat.ping", "1d12h", "36h")
	f("heartbeat.ping", "0", "0s")
	f("tap.sample", "5%", "5%")
	f("tap.sample", "0.5 %", "0.5%")
	f("tap.sample", "5", "5%")
	f("drain.spread", "1.25", "1.25")
	f("drain.spread", "1e3", "1000")
	f("drain.spread", "1.125", "1.125") // as it is printed
	f("drain.spread", "0.500", "0.5")
	f("heartbeat.ping", "1.125s", "1.125s")
	f("heartbeat.ping", "1h1m1.125s", "1h1m1.125s")
	f("queue.messages_max", "1234.000", "1234")
	f("tap.on", "true", "on")
	f("tap.on", "OFF", "off")
	f("queue.policy", "Coalesce", "coalesce")
}

func TestTextRefused(t *testing.T) {
	r := sample()
	f := func(name, text string, code Code, parts ...string) {
		t.Helper()
		_, err := r.Check(name, text)
		e, ok := err.(*Error)
		if !ok || e.Code != code {
			t.Errorf("Check(%s, %q) = %v, want code %s", name, text, err, code)
			return
		}
		for _, p := range parts {
			if !strings.Contains(e.Message, p) {
				t.Errorf("Check(%s, %q): %q does not say %q", name, text, e.Message, p)
			}
		}
	}
	f("queue.messages_max", "", CodeSyntax, "empty", "-10 to 1099511627776 messages")
	f("queue.messages_max", "many", CodeSyntax, `"many"`, "whole number")
	f("queue.messages_max", "1.5", CodeSyntax, "whole number")
	f("queue.messages_max", "1,5", CodeSyntax, "digits in threes")
	f("queue.messages_max", "1,,000", CodeSyntax, "digits in threes")
	f("queue.messages_max", ",000", CodeSyntax)
	f("queue.messages_max", "99999999999999999999", CodeSyntax, "too large")
	f("queue.messages_max", "5/s", CodeSyntax, "is a rate, not a number")
	f("queue.bytes_max", "512m", CodeSyntax, "is a duration, not a size")
	f("queue.messages_max", "10.000", CodeSyntax, "is ambiguous: write 10000 or 10;")
	f("queue.messages_max", "-2.000 messages", CodeSyntax, "write 2000 or 2;")
	f("queue.messages_max", "1.000.000", CodeSyntax, "write 1000000;")
	f("queue.messages_max", "1.250k", CodeSyntax, "write 1250 or 1.25;")
	f("queue.bytes_max", "2.000KB", CodeSyntax, "write 2000 or 2;")
	f("queue.bytes_max", "1.125 MiB", CodeSyntax, "write 1125 or 1.1250;")
	f("gc.percent", "1.000%", CodeSyntax, "write 1000 or 1;")
	f("tap.sample", "1.000", CodeSyntax, "write 1000 or 1;")
	f("heartbeat.ping", "10.000s", CodeSyntax, "write 10000 or 10;")
	f("heartbeat.ping", "1m 10.500s", CodeSyntax, "write 10500 or 10.5;")
	f("heartbeat.ping", "1d1.125h", CodeSyntax, "write 1125 or 1.1250;")
	f("queue.messages_max", "0x10", CodeSyntax)
	f("queue.messages_max", "-11", CodeRange, "queue.messages_max", `"-11"`, "out of range", "-10 to")
	f("gc.percent", "5%", CodeRange, "10% to 1000%")
	f("queue.bytes_max", "64k", CodeSyntax, "64KiB", "64KB")
	f("queue.bytes_max", "1.3B", CodeSyntax)
	f("queue.bytes_max", "-1", CodeRange, "0B to 1024TiB")
	f("heartbeat.ping", "5", CodeSyntax, "5s or 5ms", "0s to 2400h")
	f("heartbeat.ping", "soon", CodeSyntax, "1m30s")
	f("heartbeat.ping", "-1s", CodeRange)
	f("heartbeat.ping", "200000000d", CodeSyntax)
	f("heartbeat.ping", "1d-1h", CodeSyntax)
	f("tap.sample", "101%", CodeRange, "0% to 100%")
	f("drain.spread", "NaN", CodeSyntax)
	f("drain.spread", "inf", CodeSyntax)
	f("drain.spread", "0x1p-2", CodeSyntax)
	f("tap.on", "maybe", CodeSyntax, "off or on")
	f("queue.policy", "drop-oldst", CodeSyntax, "did you mean drop-oldest", "coalesce or disconnect")
	f("queue.policy", "zzz", CodeSyntax, "not a valid choice;")
	f("queue.message_max", "1", CodeUnknown, "did you mean queue.messages_max")
	f("policy", "1", CodeUnknown, "did you mean queue.policy")
	f("nothing.like_it", "1", CodeUnknown, "pushctl knob list")
}

func TestClosest(t *testing.T) {
	f := func(s, want string, words ...string) {
		t.Helper()
		if got := Closest(s, words); got != want {
			t.Errorf("Closest(%q, %q) = %q, want %q", s, words, got, want)
		}
	}
	f("lisetn", "listen", "private", "listen")
	f("sate_dir", "state_dir", "state_dir", "node_name")
	f("bytes", "", "queue.bytes_max", "write.bytes_max") // two contain it: say nothing
	f("", "", "a")
	f("ab", "", "xy")
	f(strings.Repeat("a", 200), "", "a")
}

func FuzzText(f *testing.F) {
	for _, s := range []string{"1024", "1,024", "64KiB", "1.5MiB", "1m30s", "2d", "5%", "on", "coalesce", "-0", "1e3"} {
		f.Add(s)
	}
	r := sample()
	states := r.List()
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range states {
			c, err := r.Check(s.Name, text)
			if err != nil {
				continue
			}
			k := r.knobs[s.Name]
			first, _ := k.parse(text)
			again, err := k.parse(c.New)
			if err != nil || again != first {
				t.Errorf("%s: %q parses to %d, its form %q to %d, %v", s.Name, text, first, c.New, again, err)
			}
		}
	})
}

func TestCanonical(t *testing.T) {
	f := func(d State, text, want string) {
		t.Helper()
		if got, err := Canonical(d, text); err != nil || got != want {
			t.Errorf("Canonical(%s, %q) = %q, %v; want %q", d.Name, text, got, err, want)
		}
	}
	f(State{Name: "queue.messages_max", Type: "int", Unit: "messages", Min: "16", Max: "65536"}, "1,024 messages", "1024")
	f(State{Name: "gc.percent", Type: "int", Min: "10%", Max: "1000%"}, "400", "400%")
	f(State{Name: "gc.percent", Type: "int", Unit: "percent", Min: "10", Max: "1000"}, "400 %", "400%")
	f(State{Name: "queue.bytes_max", Type: "bytes", Min: "0B", Max: "1GiB"}, "1.5MiB", "1536KiB")
	f(State{Name: "heartbeat.ping", Type: "duration", Min: "0s", Max: "2400h"}, "1m 30s", "1m30s")
	f(State{Name: "tap.sample", Type: "float", Min: "0%", Max: "100%"}, "5", "5%")
	f(State{Name: "tap.on", Type: "bool"}, "true", "on")
	f(State{Name: "queue.policy", Type: "enum", Values: []string{"coalesce", "disconnect"}}, "Coalesce", "coalesce")
}

func TestCanonicalRefusesABadDeclaration(t *testing.T) {
	f := func(d State, part string) {
		t.Helper()
		if _, err := Canonical(d, "1"); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("Canonical(%+v) = %v, want %q in it", d, err, part)
		}
	}
	f(State{Name: "a.b", Type: "integer"}, `"integer"; valid types are int, bytes`)
	f(State{Name: "a.b", Type: "int", Max: "9"}, `the declared minimum "" is empty`)
	f(State{Name: "a.b", Type: "duration", Min: "0s", Max: "9"}, `the declared maximum "9" has no unit`)
	f(State{Name: "a.b", Type: "enum"}, "needs a list of values")
}

// TestCanonicalIsWhatARegistryDoes holds Canonical, which knows a declaration
// by its texts only, to a registry that declared the same.
func TestCanonicalIsWhatARegistryDoes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := NewRegistry()
		declareAny(t, r)
		s := r.List()[0]
		text := anyText(t, s)
		got, err := Canonical(s, text)
		c, want := r.Check(s.Name, text)
		if got != c.New || (err == nil) != (want == nil) {
			t.Fatalf("%+v, %q: %q, %v; the registry says %q, %v", s, text, got, err, c.New, want)
		}
		if err == nil {
			return
		}
		a, ok := errors.AsType[*Error](err)
		b, _ := errors.AsType[*Error](want)
		if !ok || a.Code != b.Code || a.Message != b.Message {
			t.Fatalf("%q refused with %v, by the registry with %v", text, err, want)
		}
	})
}

// declareAny declares one knob of any type, unit and range.
func declareAny(t *rapid.T, r *Registry) {
	s := Spec{Name: "some.knob", Unit: rapid.SampledFrom([]string{"", "messages", "percent", "m", "per second"}).Draw(t, "unit")}
	lo := rapid.Int64().Draw(t, "min")
	hi := rapid.Int64Min(lo).Draw(t, "max")
	def := rapid.Int64Range(lo, hi).Draw(t, "default")
	switch rapid.IntRange(0, 5).Draw(t, "type") {
	case 0:
		r.Int(s, def, lo, hi)
	case 1:
		r.Bytes(Spec{Name: s.Name}, def, lo, hi)
	case 2:
		r.Duration(Spec{Name: s.Name}, time.Duration(def), time.Duration(lo), time.Duration(hi))
	case 3:
		lo := rapid.Float64Range(-math.MaxFloat64, math.MaxFloat64).Draw(t, "fmin")
		hi := rapid.Float64Range(lo, math.MaxFloat64).Draw(t, "fmax")
		r.Float(s, lo, lo, hi)
	case 4:
		r.Bool(Spec{Name: s.Name}, true)
	case 5:
		r.Enum(Spec{Name: s.Name}, 0, []string{"drop-oldest", "coalesce", "on"})
	}
}

// anyText returns a form that the knob may print, or what people might write.
func anyText(t *rapid.T, s State) string {
	return rapid.OneOf(
		rapid.SampledFrom(append([]string{s.Default, s.Value, s.Min, s.Max, s.Default + " " + s.Unit}, s.Values...)),
		rapid.StringMatching(`-?[0-9]{1,4}(,000|_000|\.5|\.000|\.125)?`),
		rapid.StringMatching(`-?[0-9]{1,4}(\.[0-9]|\.[0-9]{3})? ?(KiB|mb|GB|b|k|M|%|percent|ms|s|m|h|d|messages)`),
		rapid.StringMatching(`[0-9]d ?[0-9]h( [0-9]s)?`),
		rapid.SampledFrom([]string{"", "on", "TRUE", "no", "Coalesce", "colaesce", "NaN", "1e3", "0x1p-2", "99999999999999999999"}),
		rapid.String(),
	).Draw(t, "text")
}
