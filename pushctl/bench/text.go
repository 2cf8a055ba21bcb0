package bench

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"golang.org/x/sys/unix"
)

// reasons lists counted reasons, the most frequent first, at most four.
func reasons(m map[string]int64) string {
	if len(m) == 0 {
		return "reason unknown"
	}
	keys := slices.SortedFunc(maps.Keys(m), func(a, b string) int {
		return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b))
	})
	var parts []string
	for i, k := range keys {
		if i == 4 {
			parts = append(parts, "…")
			break
		}
		parts = append(parts, fmt.Sprintf("%s × %s", k, units.Count(m[k])))
	}
	return strings.Join(parts, ", ")
}

// columns is the width of the screens; what is longer goes on, indented.
const (
	columns = 80
	indent  = "         "
)

func wrap(line string) string {
	var b strings.Builder
	line = strings.TrimRight(line, " ")
	for utf8.RuneCountInString(line) > columns {
		cut := len(string([]rune(line)[:columns]))
		at := strings.LastIndexByte(line[:cut+1], ' ')
		if at <= len(indent) {
			break // one long word
		}
		b.WriteString(line[:at] + "\n")
		line = indent + strings.TrimLeft(line[at:], " ")
	}
	return b.String() + line
}

// verdict prints what the run is worth, worst first.
func (o *Out) verdict(r *Report) {
	for _, s := range r.Wrong {
		o.linef("WRONG    %s", s)
	}
	for _, s := range r.Invalid {
		o.linef("INVALID  %s", s)
	}
	for _, s := range r.Notes {
		o.linef("note     %s", s)
	}
	if r.Ended != "" {
		o.linef("ended early: %s", r.Ended)
	}
}

// files prints what was written.
func (o *Out) files(names []string) {
	if len(names) > 0 {
		o.linef("wrote %s", strings.Join(names, ", "))
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// span prints seconds with the unit that fits: 34 µs, 0.9 ms, 2.2 s.
func span(s float64) string {
	switch a := math.Abs(s); {
	case math.IsNaN(s):
		return "–"
	case a == 0:
		return "0"
	case a < 0.9995e-6:
		return fmt.Sprintf("%.0f ns", s*1e9)
	case a < 0.4995e-3:
		return fmt.Sprintf("%s µs", digits(s*1e6))
	case a < 0.9995:
		return fmt.Sprintf("%s ms", digits(s*1e3))
	}
	return fmt.Sprintf("%s s", digits(s))
}

// digits prints two or three figures that matter.
func digits(v float64) string {
	switch a := math.Abs(v); {
	case a >= 999.5:
		return whole(v)
	case a >= 9.95:
		return fmt.Sprintf("%.0f", v)
	case a >= 0.995:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2g", v)
}

// value prints a figure with its unit.
func value(v float64, unit string) string {
	switch unit {
	case "s":
		return span(v)
	case "B":
		if math.Abs(v) >= 1e6 {
			return units.Bytes(int64(v))
		}
		return whole(v) + " B"
	case "share":
		return fmt.Sprintf("%+.1f %%", v*100)
	case "1/s":
		return digits(v) + "/s"
	}
	return digits(v)
}

// runSeconds prints the time of a run as the left column of its lines.
func runSeconds(d time.Duration) string { return fmt.Sprintf("%4.0f s", d.Seconds()) }

// whole prints a number without its fraction.
func whole(v float64) string { return units.Count(int64(math.Round(v))) }

// Machine is where a run was made: figures of different ones do not compare.
type Machine struct {
	Kernel string `json:"kernel"`
	CPU    string `json:"cpu"`
	CPUs   int    `json:"cpus"`
	Go     string `json:"go"`
}

func thisMachine() Machine {
	m := Machine{CPUs: runtime.NumCPU(), Go: runtime.Version()}
	var u unix.Utsname
	if unix.Uname(&u) == nil {
		m.Kernel = unix.ByteSliceToString(u.Release[:])
	}
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range bytes.Lines(b) {
			if k, v, ok := strings.Cut(string(line), ":"); ok && strings.TrimSpace(k) == "model name" {
				m.CPU = strings.TrimSpace(v)
				break
			}
		}
	}
	return m
}
