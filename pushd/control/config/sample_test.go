package config

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/settings"
)

// The file that comes with the package says what is in force without it.
func TestSampleFileSaysTheDefaults(t *testing.T) {
	env := func(name string) string { return map[string]string{"HOME": "/home/ann"}[name] }
	var file bytes.Buffer
	program().Sample(&file, env, false)
	var text strings.Builder
	for line := range strings.SplitSeq(file.String(), "\n") {
		if rest, ok := strings.CutPrefix(line, "#"); ok && !strings.HasPrefix(line, "# ") && !strings.Contains(line, ".NAME = ") {
			line = rest
		}
		text.WriteString(line + "\n")
	}
	got, err := program().Load(nil, env, func(string) ([]byte, error) { return []byte(text.String()), nil })
	if err != nil {
		t.Fatalf("%v\n%s", err, text.String())
	}
	want := Default(env)
	got.NodeName, got.Sources = want.NodeName, settings.Sources{} // the machine's name, and the lines
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the file says\n%+v\nthe defaults are\n%+v", got, want)
	}
	for _, k := range keys() {
		if !strings.Contains(file.String(), "\n#"+k.Name+" = ") {
			t.Errorf("%s is not in the file", k.Name)
		}
	}
}

func TestSchemaHasEveryKey(t *testing.T) {
	out, _, _, _ := run(place{env: map[string]string{"HOME": "/h"}}, "sample-config schema")
	var schema struct {
		Properties map[string]struct {
			Description string
			Default     any
		}
	}
	if err := json.Unmarshal([]byte(out), &schema); err != nil {
		t.Fatal(err)
	}
	for _, k := range keys() {
		got := schema.Properties[k.Name]
		if !strings.HasPrefix(got.Description, k.Help) || strings.HasSuffix(got.Description, "(live)") != k.Live || (got.Default != nil) != (k.Default != "") {
			t.Errorf("%s has the schema %+v", k.Name, got)
		}
	}
}
