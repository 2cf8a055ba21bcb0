package tomltext

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestLimits(t *testing.T) {
	f := func(text string, accepted bool) {
		t.Helper()
		_, err := Decode([]byte(text), new(map[string]any))
		if accepted && err != nil || !accepted && !errors.Is(err, ErrLimit) {
			t.Errorf("%.60q: got %v, want accepted = %v", text, err, accepted)
		}
	}
	repeat := strings.Repeat
	nested := func(n int) string { return "a = " + repeat("{a=", n-1) + "1" + repeat("}", n-1) }
	keys := func(n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, "queue.key%d = 1.5\n", i)
		}
		return b.String()
	}
	f(nested(depthMax), true)
	f(nested(depthMax+1), false)
	f(nested(8000), false)
	f("a = "+repeat("[", 8000), false)
	f(repeat("a.", 8000)+"a = 1", false)
	f(`a = "`+repeat("1.", 8000)+`1"`, true) // the same bytes as in the next line
	f(repeat("1.", 8000)+`1 = "a"`, false)
	f("[["+repeat("a.", 8000)+"a]]", false)
	f("["+repeat("a.", 10)+"a]\n"+repeat("a.", 10)+"a = 1", false)
	f("["+repeat("a", 100_000)+"]\n"+keys(1000), false)
	f(repeat("a", 100_000)+" = ["+repeat("{},", 1000)+"]", false)
	f("auth.mode = 'jwt'\n[auth]\njwt.issuer = 'a'", true) // invalid by the specification, but in use
	f("[node.gw-1]\n"+keys(10_000), true)
	f("a = ["+repeat("{b.c = [1.5, 2.5], d = 1},\n", 100)+"]", true)
	for _, quoted := range []string{`"\"%s"`, `'%s\'`, "\"\"\"\n\"%s\"\"\"\"", `'''%s'''''`, `"" # "%s`} {
		text := "x = " + fmt.Sprintf(quoted, repeat("{[.", 50)) + "\n"
		f(text, true)
		f(text+nested(depthMax+1), false)
	}
}

func depth(v any) (deepest int) {
	switch v := v.(type) {
	case map[string]any:
		for _, inner := range v {
			deepest = max(deepest, 1+depth(inner))
		}
	case []map[string]any:
		for _, inner := range v {
			deepest = max(deepest, depth(inner))
		}
	case []any:
		for _, inner := range v {
			deepest = max(deepest, depth(inner))
		}
	}
	return deepest
}

func FuzzDecode(f *testing.F) {
	f.Add("[a.'b.c']\nd = [{e = \"\"\"}\"\"\"}, {f.g = 1.5}] # {\n[[h]]\n")
	f.Fuzz(func(t *testing.T, text string) {
		var tree map[string]any
		_, err := Decode([]byte(text+"\n"+strings.Repeat("z.", depthMax)+"z = 1"), &tree)
		if err == nil && depth(tree) > depthMax {
			t.Errorf("%q hides a deep key from the scanner", text)
		}
	})
}
