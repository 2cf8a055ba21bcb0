package app

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// csvWriter writes rows under one heading, made from the first rows it gets.
type csvWriter struct {
	w     *csv.Writer
	head  []string
	later []string // columns that the first rows may lack
}

func (c *csvWriter) write(rows []any) error {
	flat := make([]map[string]string, len(rows))
	var keys []string
	added := map[string]int{}
	for i, r := range rows {
		f := &flattener{out: map[string]string{}, added: added}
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
		slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(added[a], added[b]) })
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

// flattener turns a value into columns named by the path of its JSON fields:
// connections.by_proto.ws. All fields of a struct are columns, empty or not,
// so that the heading does not depend on the figures; keys of maps are those
// at hand. A type within itself (what a value was before) is left out.
//
// Released columns must keep their positions. A field that is new in release 0.N therefore has the tag `added:"N"`,
// which puts its columns after those of the earlier releases.
type flattener struct {
	out     map[string]string
	order   []string
	added   map[string]int        // the release of each column
	release int                   // of the field that is being flattened
	within  map[reflect.Type]bool // behind the pointers on the way here
}

func (f *flattener) put(path, text string) {
	if _, ok := f.out[path]; !ok {
		f.order = append(f.order, path)
		f.added[path] = f.release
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
		outer := f.release
		for _, k := range slices.Sorted(maps.Keys(stringKeys(v))) {
			f.release = max(outer, releaseOfKey(join(path, k)))
			f.value(join(path, k), v.MapIndex(reflect.ValueOf(k).Convert(v.Type().Key())))
		}
		f.release = outer
	case reflect.Slice:
		f.put(path, sliceText(v))
	default:
		f.put(path, fmt.Sprint(v.Interface()))
	}
}

// releaseOfKey stands in for the tag of a column that a map always has.
func releaseOfKey(path string) int {
	if strings.HasPrefix(path, "figures.logins.") {
		return 8
	}
	return 0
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
	outer := f.release
	defer func() { f.release = outer }()
	for i := range v.NumField() {
		field := v.Type().Field(i)
		release, _ := strconv.Atoi(field.Tag.Get("added")) // 0 without the tag
		f.release = max(outer, release)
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
