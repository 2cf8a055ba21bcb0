//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// TestBehaviourOfReleases runs one script against the last release and this build, and reports every difference that is
// not an addition.
func TestBehaviourOfReleases(t *testing.T) {
	t.Parallel()
	s := readScript(t)
	released, current := s.run(t, testrelease.Programs(t, testrelease.Latest)), s.run(t, bin)
	if len(released) == 0 {
		t.Fatal("no step ran")
	}
	for i, step := range s.steps {
		if problems := step.problems(differences("", released[i], current[i], s.varies)); len(problems) > 0 {
			t.Errorf("%s:%d: %s %s\n%s", scriptFile, step.line, step.verb, step.rest, strings.Join(problems, "\n"))
		}
	}
}

// problems returns the differences that the script does not list, and the listed ones that do not occur.
func (s step) problems(found []string) (problems []string) {
	for _, prefix := range s.changed {
		before := len(found)
		found = slices.DeleteFunc(found, func(difference string) bool { return strings.HasPrefix(difference, prefix) })
		if len(found) == before {
			problems = append(problems, "this intended difference does not occur: "+prefix)
		}
	}
	return append(problems, found...)
}

// columns is the header of CSV output.
type columns []string

// fixed leaves out the columns below a field that varies, whose names depend on the data.
func (c columns) fixed(varies []string) columns {
	return slices.DeleteFunc(slices.Clone(c), func(name string) bool {
		return slices.ContainsFunc(varies, func(field string) bool { return strings.Contains("."+name, "."+field+".") })
	})
}

// differences names the missing columns, and the first column that has moved.
func (c columns) differences(now columns) (found []string) {
	moved := false
	for i, name := range c {
		switch position := slices.Index(now, name); {
		case position < 0:
			found = append(found, fmt.Sprintf("column %s is gone", name))
		case position != i && !moved:
			moved = true
			found = append(found, fmt.Sprintf("moved column %s from %d to %d; list the released columns in pushctl/app/columns.txt", name, i+1, position+1))
		}
	}
	return found
}

// differences describes how a value has changed, apart from new fields and new columns at the end.
func differences(path string, was, is any, varies []string) (found []string) {
	if was == nil {
		return nil
	}
	changed := []string{fmt.Sprintf("%s was %s, and is %s", path, asJSON(was), asJSON(is))}
	if reflect.TypeOf(was) != reflect.TypeOf(is) {
		return changed
	}
	switch was := was.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(was)) {
			value := is.(map[string]any)[name]
			if !slices.Contains(varies, name) || reflect.TypeOf(value) != reflect.TypeOf(was[name]) {
				found = append(found, differences(strings.TrimPrefix(path+"."+name, "."), was[name], value, varies)...)
			}
		}
	case []any:
		if len(was) != len(is.([]any)) {
			return changed
		}
		for i := range was {
			found = append(found, differences(fmt.Sprintf("%s[%d]", path, i), was[i], is.([]any)[i], varies)...)
		}
	case columns:
		return was.fixed(varies).differences(is.(columns).fixed(varies))
	default:
		if was != is && !(fromClock(was) && fromClock(is)) {
			return changed
		}
	}
	return found
}

// fromClock reports whether a value is a time, or a number that counts from one, as the store's sequence does.
func fromClock(v any) bool {
	if number, ok := v.(float64); ok {
		return number > 1e12
	}
	_, err := time.Parse(time.RFC3339, fmt.Sprint(v))
	return err == nil
}

func asJSON(v any) string {
	text, _ := json.Marshal(v) // every outcome consists of JSON values
	return fmt.Sprintf("%.600s", text)
}

func TestOnlyAdditionsAreNoDifference(t *testing.T) {
	f := func(was, is any, want string) {
		t.Helper()
		if got := strings.Join(differences("out", was, is, []string{"pos"}), "; "); got != want {
			t.Errorf("%v and %v: %q, want %q", was, is, got, want)
		}
	}
	f(documents(`{"a":1,"pos":"x"}`), documents(`{"b":2,"a":1,"pos":"y"}`), "")
	f(documents(`[1798568348258,"2026-12-29T18:19:08Z"]`), documents(`[1798568348999,"2026-12-29T18:19:09.5Z"]`), "")
	f(documents(`{"a":1}`), documents(`{"a":2}`), "out[0].a was 1, and is 2")
	f(documents(`{"a":0}`), documents(`{}`), "out[0].a was 0, and is null")
	f(documents(`{"pos":"1"}`), documents(`{"pos":1}`), `out[0].pos was "1", and is 1`)
	f(documents("{\"id\":1}\n{\"id\":2}"), documents("{\"id\":2}\n{\"id\":1}"), "out[0].id was 1, and is 2; out[1].id was 2, and is 1")
	f(documents("text\n{}\n"), documents("other text\n"), "out was [{}], and is []")
	f(columns{"a", "b"}, columns{"a", "b", "c"}, "")
	f(columns{"a", "b"}, columns{"a", "c", "b"}, `moved column b from 2 to 3; list the released columns in pushctl/app/columns.txt`)
	f(columns{"a", "pos.x", "b"}, columns{"a", "pos.y", "pos.z", "b"}, "")
	f(columns{"a", "b"}, columns{"a"}, "column b is gone")
}
