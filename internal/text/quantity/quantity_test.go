package quantity

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestUsualSpellings(t *testing.T) {
	f := func(text string, d Dimension, want float64) {
		t.Helper()
		q, err := Parse(text, d)
		if err != nil || q.Float() != want {
			t.Errorf("%q as %s: got %v, %v; want %v", text, d, q.Float(), err, want)
		}
	}
	f("1,000/s", Rate, 1000)
	f("2.5k / sec", Rate, 2500)
	f("1.125/s", Rate, 1.125)
	f("16.670/s", Rate, 16.67)
	f("0.500", Rate, 0.5)
	f("10,48,576", Count, 1<<20)
	f("1 048\u00a0576", Count, 1<<20)
	f("1.23e+03", Count, 1230)
	f("512Mi", Size, 512<<20)
	f("64 kib", Size, 64<<10)
	f("10M", Size, 1e7)
	f("1MB", ByteRate, 1e6)
	f("5 min", Time, 300)
	f("1 hour 30 minutes", Time, 5400)
	f("1m 500ms", Time, 60.5)
	f("-3d 4h", Time, -273600)
	f("−2.8 %", Percent, -2.8)
	f("+10,000 %", Percent, 10000)
	f("1.5×", Factor, 1.5)
}

func TestRefusals(t *testing.T) {
	f := func(text string, d Dimension, want string) {
		t.Helper()
		if _, err := Parse(text, d); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q as %s: got %v, want %q", text, d, err, want)
		}
	}
	f("5%", Rate, "is a percentage, not a rate: write it like 5/s")
	f("512m", Size, "is a duration, not a size")
	f("5M", Time, "is a number, not a duration")
	f("5MB/s", Size, "is a data rate, not a size")
	f("1.000/s", Rate, "is ambiguous: write 1000 or 1")
	f("1.000.000", Count, "write 1000000")
	f("1,5", Count, "misplaced thousands separator")
	f("0,500", Count, "misplaced thousands separator")
	f(strings.Repeat("1", textBytesMax+1), Count, "longer than 1024 bytes")
	for _, text := range []string{"", "-", ".", "–", "<0.1/s", "NaN", "Inf", "0x10", "1e999", "1e99999999999", "5/min", "5s/s", "1h 30", "1h-5m", "1KB2B", "--5"} {
		f(text, Any, "is not a quantity")
	}
}

func TestTypedValues(t *testing.T) {
	f := func(want string) func(any, error) {
		return func(v any, err error) {
			t.Helper()
			got := fmt.Sprint(v)
			if err != nil {
				got, _, _ = strings.Cut(err.Error(), ":")
			}
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
	f("9223372036854775807")(Whole("9,223,372,036,854,775,807", Count))
	f("is too large")(Whole("9223372036854775808", Count))
	f("10")(Whole("010", Count))
	f("is not a whole number")(Whole("1.5", Count))
	f("is ambiguous")(Whole("1.125k", Count))
	f("has an ambiguous unit")(Whole("64k", Size))
	f("has no unit")(Duration("5"))
	f("0s")(Duration("0"))
	f("1.125s")(Duration("1.125s"))
	f("16.67s")(Duration("16.670s"))
	f("is ambiguous")(Duration("1.125h"))
	f("16.67")(Between("16.670", Count, 0, 1e6))
	f("is too large")(Duration("300000d"))
	f("500ms")(Seconds("0.5"))
	f("12.5")(Between("12.500%", Percent, 0, 100))
	f("is ambiguous")(Between("12.500", Count, 0, 1e6))
	f("is out of range")(Between("101%", Percent, 0, 100))
	f("0.02")(Share("2 %"))
	f("0.02")(Share("0.02"))
	f("is not between 0 and 100 %")(Share("2"))
}

func FuzzParse(f *testing.F) {
	for _, s := range []string{"1,000/s", "512Mi", "2h 11m", "−2.8 %", "1e-3", ".5x", "1.125ms", "5.", "10.000/s", "1.500h 2.000m"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n := Length(text); n > len(text) {
			t.Fatalf("%q has a quantity of %d bytes", text, n)
		}
		q, err := read(text, Any)
		if err != nil || len(text) > textBytesMax/2 {
			return
		}
		again, err := Parse(Upgrade(q.String()), Any)
		if err != nil || again.Float() != q.Float() {
			t.Errorf("%q is %v, but its form %q is %v, %v", text, q.Float(), q, again.Float(), err)
		}
		ours, err := Duration(text)
		standard, standardErr := time.ParseDuration(text)
		if err == nil && standardErr == nil && (ours-standard).Abs() > time.Microsecond {
			t.Errorf("%q is %v, but %v for package time", text, ours, standard)
		}
	})
}
