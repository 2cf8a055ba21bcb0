package app

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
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

// csvWriter writes rows under one heading, made from the first rows it gets.
type csvWriter struct {
	w     *csv.Writer
	head  []string
	later []string // columns that the first rows may lack
}

func (c *csvWriter) write(rows []any) error {
	flat := make([]map[string]string, len(rows))
	var keys []string
	for i, r := range rows {
		f := &flattener{out: map[string]string{}}
		f.value("", reflect.ValueOf(r))
		flat[i] = f.out
		for _, k := range f.order {
			if !slices.Contains(keys, k) {
				keys = append(keys, k)
			}
		}
	}
	if c.head == nil && len(keys) > 0 {
		for _, k := range c.later {
			if !slices.Contains(keys, k) {
				keys = append(keys, k)
			}
		}
		c.head = keys
		if err := WriteCSVRow(c.w, keys); err != nil {
			return err
		}
	}
	for _, m := range flat {
		rec := make([]string, len(c.head))
		for i, k := range c.head {
			rec[i] = m[k]
		}
		if err := WriteCSVRow(c.w, rec); err != nil {
			return err
		}
	}
	c.w.Flush()
	return c.w.Error()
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

// flattener turns a value into columns named by the path of its JSON fields:
// connections.by_proto.ws. All fields of a struct are columns, empty or not,
// so that the heading does not depend on the figures; keys of maps are those
// at hand. A type within itself (what a value was before) is left out.
type flattener struct {
	out    map[string]string
	order  []string
	within map[reflect.Type]bool // behind the pointers on the way here
}

func (f *flattener) put(path, text string) {
	if _, ok := f.out[path]; !ok {
		f.order = append(f.order, path)
	}
	f.out[path] = text
}

func (f *flattener) value(path string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		f.pointer(path, v)
		return
	case reflect.Interface:
		if !v.IsNil() {
			f.value(path, v.Elem())
		}
		return
	}
	switch v.Type() {
	case reflect.TypeFor[time.Time]():
		f.put(path, timeText(v.Interface().(time.Time)))
		return
	case reflect.TypeFor[json.RawMessage]():
		f.raw(path, v.Bytes())
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		f.fields(path, v)
	case reflect.Map:
		for _, k := range slices.Sorted(maps.Keys(stringKeys(v))) {
			f.value(join(path, k), v.MapIndex(reflect.ValueOf(k).Convert(v.Type().Key())))
		}
	case reflect.Slice:
		f.put(path, sliceText(v))
	default:
		f.put(path, fmt.Sprint(v.Interface()))
	}
}

// pointer flattens what is pointed to, or the same columns empty.
func (f *flattener) pointer(path string, v reflect.Value) {
	t := v.Type().Elem()
	if f.within[t] {
		return
	}
	if f.within == nil {
		f.within = map[reflect.Type]bool{}
	}
	f.within[t] = true
	defer delete(f.within, t)
	if v.IsNil() {
		f.value(path, reflect.Zero(t))
		return
	}
	f.value(path, v.Elem())
}

func (f *flattener) fields(path string, v reflect.Value) {
	for i := range v.NumField() {
		field := v.Type().Field(i)
		if !field.IsExported() && !field.Anonymous {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case name == "-":
		case field.Anonymous && name == "":
			f.value(path, v.Field(i))
		case name == "":
			f.value(join(path, field.Name), v.Field(i))
		default:
			f.value(join(path, name), v.Field(i))
		}
	}
}

// raw flattens JSON that was never a Go type, a frame for example.
func (f *flattener) raw(path string, b json.RawMessage) {
	var m map[string]json.RawMessage
	if json.Unmarshal(b, &m) != nil || m == nil {
		f.put(path, string(b))
		return
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		var s string
		if json.Unmarshal(m[k], &s) == nil {
			f.put(join(path, k), s)
		} else {
			f.put(join(path, k), string(m[k]))
		}
	}
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

func stringKeys(v reflect.Value) map[string]struct{} {
	keys := map[string]struct{}{}
	for _, k := range v.MapKeys() {
		keys[k.String()] = struct{}{}
	}
	return keys
}

func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.RFC3339Nano)
}

// sliceText joins words by spaces; lists of anything else stay JSON.
func sliceText(v reflect.Value) string {
	if words, ok := v.Interface().([]string); ok {
		return strings.Join(words, " ")
	}
	b, err := json.Marshal(v.Interface())
	if err != nil || v.Len() == 0 {
		return ""
	}
	return string(b)
}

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
