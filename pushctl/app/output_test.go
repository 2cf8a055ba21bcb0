package app

import (
	"encoding/csv"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

type flatInner struct {
	A int     `json:"a"`
	B float64 `json:"b,omitempty"`
}

type flatRow struct {
	Node string `json:"node"`
	flatInnerAlias
	In    flatInner         `json:"in"`
	None  *flatInner        `json:"none"`
	By    map[string]uint64 `json:"by"`
	Words []string          `json:"words"`
	At    time.Time         `json:"at"`
	Skip  string            `json:"-"`
	own   int
}

type flatInnerAlias struct {
	Conn string `json:"conn"`
}

func TestCSVHasOneHeadingForAllRows(t *testing.T) {
	var b strings.Builder
	w := &csvWriter{w: csv.NewWriter(&b)}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	first := flatRow{Node: "gw-1", flatInnerAlias: flatInnerAlias{"1.2.3"}, In: flatInner{1, 0.5}, By: map[string]uint64{"z": 2, "a": 1},
		Words: []string{"x", "y z"}, At: at, Skip: "no", own: 1}
	if err := w.write([]any{first}); err != nil {
		t.Fatal(err)
	}
	if err := w.write([]any{&flatRow{Node: "gw, 2", By: map[string]uint64{"new": 1}}}); err != nil {
		t.Fatal(err)
	}
	want := "node,conn,in.a,in.b,none.a,none.b,by.a,by.z,words,at\n" +
		"gw-1,1.2.3,1,0.5,0,0,1,2,x y z,2026-01-02T03:04:05Z\n" +
		"\"gw, 2\",,0,0,0,0,,,,\n"
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", b.String(), want)
	}
}

func TestCSVOfFrames(t *testing.T) {
	var b strings.Builder
	w := &csvWriter{w: csv.NewWriter(&b)}
	if err := w.write([]any{json.RawMessage(`{"seq":1,"data":{"n":1},"id":"m"}`)}); err != nil {
		t.Fatal(err)
	}
	if want := "data,id,seq\n\"{\"\"n\"\":1}\",m,1\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

func TestLowScreenKeepsTheAdvice(t *testing.T) {
	f := func(view, footer string, height int, want string) {
		t.Helper()
		split := func(s string) []string { return strings.Split(strings.ReplaceAll(s, "_", ""), " ")[1:] }
		got := strings.Join(fitHeight(split(view), split(footer), height), " ")
		if got = strings.Replace(got, " more lines do not fit in this terminal", "", 1); got != strings.ReplaceAll(want, "_", "") {
			t.Errorf("%q and %q in %d lines: %q, want %q", view, footer, height, got, want)
		}
	}
	f(" a b _ advice", "", 4, "a b _ advice")
	f(" a b c d e f _ advice", "", 6, "a b c … 3 _ advice")
	f(" a b c d e f g _ advice", " _ error", 8, "a b c … 4 _ advice _ error")
	f(" a b c d e f", " _ error", 6, "a b c … 3 _ error")
	f(" a _ b c d e f g", "", 6, "a _ b c d … 3") // a long paragraph is no advice
}

func TestScreenRedrawsInPlace(t *testing.T) {
	var b strings.Builder
	s := &Screen{W: &b, Size: func() (int, int) { return 24, 4 }}
	s.Draw([]string{"one", "two", "three", "four", "five"})
	if got, want := b.String(), "\x1b[?25l\x1b[2J\x1b[H\x1b[Kone\r\n\x1b[Ktwo\r\n\x1b[K… 3 more lines do not f…\r\n\x1b[J"; got != want {
		t.Errorf("first: %q, want %q", got, want)
	}
	b.Reset()
	s.Draw([]string{"1"})
	if got, want := b.String(), "\x1b[H\x1b[K1\r\n\x1b[J"; got != want {
		t.Errorf("second: %q, want %q", got, want)
	}
	s.Close()
	if !strings.HasSuffix(b.String(), "\x1b[?25h") {
		t.Error("the cursor stays hidden")
	}
}

func TestFlattenLeavesOutWhatIsWithinItself(t *testing.T) {
	var b strings.Builder
	o := &Options{Env: &Env{Out: &b}, Format: "csv"}
	before := &keeperapi.Value{Value: "1"}
	row := keeperapi.Change{Revision: 3, Old: &keeperapi.Value{Value: "2", Before: before}}
	if err := o.Print(&View{Rows: []any{row, keeperapi.Change{Revision: 4, New: before}}}); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(b.String()), "\n")
	if len(lines) != 3 || !strings.HasPrefix(lines[0], "revision,kind,scope,old.value,") || strings.Contains(lines[0], "before") ||
		!strings.HasPrefix(lines[1], "3,,,2,") || strings.Count(lines[0], ",") != strings.Count(lines[2], ",") {
		t.Errorf("%s", b.String())
	}
}

func TestScreensFollowTheTerminal(t *testing.T) {
	show := func(vars map[string]string, width int, args ...string) string {
		var out strings.Builder
		e := Blank()
		e.Out, e.Getenv, e.Terminal, e.Size = &out, environment(vars), width > 0, func() (int, int) { return width, 24 }
		show := func(e *Env) *cli.Command {
			return &cli.Command{Name: "show", Action: func(c *cli.Context) error {
				o, err := e.Rendering(c)
				if err != nil {
					return err
				}
				g := &table.Grid{Columns: []table.Column{{Head: "NAME", Flex: true}, {Head: "MORE", Wide: true}}, Rows: [][]table.Text{{{S: strings.Repeat("x", 90) + " → 5 µs"}, {S: "é"}}}}
				return o.Print(&View{Lines: func() []string { return g.Lines(o.Style.Columns(o.Wide()), o.Style) }, Docs: []any{"→ é"}})
			}}
		}
		if code := Run(append([]string{"show", "--color", "never"}, args...), e, show); code != ExitFine {
			t.Errorf("exit %d", code)
		}
		return out.String()
	}
	f := func(vars map[string]string, width int, want string) {
		t.Helper()
		if got := show(vars, width); got != want {
			t.Errorf("%v at %d columns:\n%swant\n%s", vars, width, got, want)
		}
	}
	x := func(n int) string { return strings.Repeat("x", n) }
	f(nil, 0, "NAME\n"+x(79)+"…\n") // a pipe
	f(nil, 40, "NAME\n"+x(39)+"…\n")
	f(nil, 98, "NAME\n"+x(90)+" → 5 µs\n")
	f(nil, 200, "NAME"+strings.Repeat(" ", 95)+"MORE\n"+x(90)+" → 5 µs  é\n")
	c := map[string]string{"LC_ALL": "C", "LANG": "de_DE.UTF-8"}
	f(c, 98, "NAME\n"+x(90)+" > 5 us\n")
	f(c, 200, "NAME"+strings.Repeat(" ", 95)+"MORE\n"+x(90)+" > 5 us  ?\n")
	f(map[string]string{"LANG": "C.UTF-8"}, 98, "NAME\n"+x(90)+" → 5 µs\n")
	f(map[string]string{"LANG": "de_DE.ISO-8859-1"}, 98, "NAME\n"+x(90)+" > 5 us\n")
	if got := show(c, 98, "-o", "json"); got != "\"→ é\"\n" { // data stays as it is
		t.Errorf("JSON: %s", got)
	}
}
