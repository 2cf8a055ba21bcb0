package app

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// View is one answer in every form.
type View struct {
	Lines func() []string // the screen
	Docs  []any           // API documents, one for each node
	Rows  []any           // the same as rows
}

// One is the view of one document, which is also its only row.
func One(doc any, lines func() []string) *View { return Each([]any{doc}, lines) }

// Each is the view of several documents, each of them a row.
func Each[T any](docs []T, lines func() []string) *View {
	return &View{Lines: lines, Docs: Anys(docs), Rows: Anys(docs)}
}

// Rows is the view of one document that is a list of rows.
func Rows[T any](rows []T, lines func() []string) *View {
	if rows == nil {
		rows = []T{} // in JSON [], not null
	}
	return &View{Lines: lines, Docs: []any{rows}, Rows: Anys(rows)}
}

// Blocks are the lines of several things with an empty one between them.
func Blocks[T any](all []T, lines func(T) []string) (out []string) {
	for i, v := range all {
		if i > 0 {
			out = append(out, "")
		}
		out = append(out, lines(v)...)
	}
	return out
}

// Print writes a view in the asked format.
func (o *Options) Print(v *View) error {
	switch o.Format {
	case "json":
		return WriteJSON(o.Out, v.Docs)
	case "ndjson":
		return WriteNDJSON(o.Out, v.Rows)
	case "csv":
		return (&csvWriter{w: csv.NewWriter(o.Out)}).write(v.Rows)
	}
	escape := escapeControls
	if o.Style.Color {
		escape = escapeScreen
	}
	_, err := io.WriteString(o.Out, escape(strings.Join(v.Lines(), "\n"))+"\n")
	return err
}

// Printer returns a function that prints views one after another: screens with
// an empty line between, one CSV heading for all. The heading has the columns of the first view, and laterColumns.
func (o *Options) Printer(laterColumns ...string) func(*View) error {
	head := &csvWriter{w: csv.NewWriter(o.Out), later: laterColumns}
	first := true
	return func(v *View) error {
		switch {
		case o.Format == "csv":
			return head.write(v.Rows)
		case o.Format == "json":
			return WriteNDJSON(o.Out, v.Docs)
		case o.ForPeople() && !first:
			fmt.Fprintln(o.Out)
		}
		first = false
		return o.Print(v)
	}
}

// WriteJSON writes one document: the only one, or an array of them.
func WriteJSON(w io.Writer, docs []any) error {
	enc := json.NewEncoder(escapingWriter{w})
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if len(docs) == 1 {
		return enc.Encode(docs[0])
	}
	if docs == nil {
		docs = []any{}
	}
	return enc.Encode(docs)
}

// WriteNDJSON writes a line for each row.
func WriteNDJSON(w io.Writer, rows []any) error {
	enc := json.NewEncoder(escapingWriter{w})
	enc.SetEscapeHTML(false)
	for _, r := range rows {
		if err := enc.Encode(r); err != nil {
			return err
		}
	}
	return nil
}

// Anys are the elements of a list as rows.
func Anys[T any](list []T) []any {
	rows := make([]any, len(list))
	for i := range list {
		rows[i] = list[i]
	}
	return rows
}

// Quoted makes a text one word of a shell.
func Quoted(s string) string { return pushdapi.Quote(table.Safe(s)) }

// ASCII writes text for terminals that know no other letters. What stands for a
// character takes as many columns, so that tables stay straight; users' names
// lose theirs to question marks.
type ASCII struct{ io.Writer }

// Write implements io.Writer.
func (a ASCII) Write(b []byte) (int, error) {
	if _, err := io.WriteString(a.Writer, ToASCII(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// ToASCII is a screen without other letters.
func ToASCII(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r < 0x80:
			return r
		case r >= '▁' && r <= '█': // bars, the lowest first
			return rune("_.-:=+*#"[r-'▁'])
		}
		for _, pair := range [...]struct{ from, to string }{
			{"–−", "-"}, {"…", "~"}, {"→", ">"}, {"←", "<"}, {"×", "x"}, {"÷", "/"}, {"µμ", "u"}, {"▲↑", "^"}, {"↓", "v"}, {"░·", "."}, {"▏", "|"}, {"±", "~"},
		} {
			if strings.ContainsRune(pair.from, r) {
				return rune(pair.to[0])
			}
		}
		return '?'
	}, s)
}

// onlyASCII tells a locale that knows no other letters. Without a word on it,
// as in containers, terminals are taken for those of today.
func onlyASCII(getenv func(string) string) bool {
	for _, name := range []string{"LC_ALL", "LC_CTYPE", "LANG"} {
		if v := strings.ToUpper(getenv(name)); v != "" {
			_, letters, named := strings.Cut(v, ".")
			return v == "C" || v == "POSIX" || named && !strings.HasPrefix(strings.ReplaceAll(letters, "-", ""), "UTF8")
		}
	}
	return false
}
