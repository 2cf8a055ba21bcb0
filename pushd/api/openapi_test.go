package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
)

// object is one of JSON.
type object = map[string]any

// description is openapi.json as tests look at it.
type description struct{ object }

func describe(t testing.TB) description {
	t.Helper()
	var d description
	if err := json.Unmarshal(described, &d.object); err != nil {
		t.Fatal(err)
	}
	return d
}

// at returns what is at the keys, with references followed; nil: nothing.
func (d description) at(v any, keys ...string) object {
	o, _ := v.(object)
	for _, key := range append(keys, "") {
		for ref, ok := o["$ref"].(string); ok; ref, ok = o["$ref"].(string) {
			o = d.at(d.object, strings.Split(strings.TrimPrefix(ref, "#/"), "/")...)
		}
		if key != "" {
			o, _ = o[key].(object)
		}
	}
	return o
}

// misfit says where a value is not what a schema allows, in the part of JSON Schema that is used; "": it
// fits. Fields that no schema names are misfits too, unless it allows them in so many words.
func (d description) misfit(schema, v any, where string) string {
	s := d.at(schema)
	if want := s["type"]; want != nil {
		if kinds := append([]any{want}, list(want)...); !slices.ContainsFunc(kinds, func(kind any) bool { return is(kind, v) }) {
			return fmt.Sprintf("%s is %v, no %v", where, v, want)
		}
	}
	if enum := list(s["enum"]); enum != nil && !slices.Contains(enum, v) {
		return fmt.Sprintf("%s is %v, none of %v", where, v, enum)
	}
	for _, item := range list(v) {
		if bad := d.misfit(s["items"], item, where+"[]"); bad != "" {
			return bad
		}
	}
	o, _ := v.(object)
	for _, name := range list(s["required"]) {
		if _, ok := o[name.(string)]; !ok {
			return fmt.Sprintf("%s has no %s", where, name)
		}
	}
	for name, field := range o {
		property, known := d.at(s, "properties")[name]
		if !known {
			property = s["additionalProperties"]
		}
		if property == nil && s["properties"] != nil || property == false {
			return fmt.Sprintf("%s.%s is not described", where, name)
		}
		if bad := d.misfit(property, field, where+"."+name); bad != "" {
			return bad
		}
	}
	return ""
}

func list(v any) []any { l, _ := v.([]any); return l }

func is(kind, v any) bool {
	switch v := v.(type) {
	case object:
		return kind == "object"
	case []any:
		return kind == "array"
	case string:
		return kind == "string"
	case bool:
		return kind == "boolean"
	case float64:
		return kind == "number" || kind == "integer" && v == math.Trunc(v)
	}
	return false
}

// held passes requests on, and holds the answers to the description.
func (d description) held(t testing.TB, routes []route, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i := slices.IndexFunc(routes, func(one route) bool {
			_, ok := one.match(r.URL)
			return ok && one.method == r.Method && (strings.Contains(one.path, "{") || one.path == r.URL.Path)
		})
		_, direct := w.(*httpconn.Response)
		if i < 0 || direct || routes[i].path == "/v1/publish" { // which has no end
			next.ServeHTTP(w, r)
			return
		}
		kept := httptest.NewRecorder()
		next.ServeHTTP(both{w, kept}, r)
		if kept.Body.Len() == 0 {
			return // who asked has gone
		}
		responses := d.at(d.object, "paths", routes[i].path, strings.ToLower(r.Method), "responses")
		response := responses[fmt.Sprint(kept.Code)]
		if response == nil {
			response = responses["default"]
		}
		var body any
		err := json.Unmarshal(kept.Body.Bytes(), &body)
		if bad := d.misfit(d.at(response, "content", "application/json", "schema"), body, "the answer"); err != nil || bad != "" {
			t.Errorf("%s %s: %s is not as openapi.json says: %s, %v", r.Method, r.URL, kept.Body, bad, err)
		}
	})
}

// both writes an answer twice.
type both struct {
	http.ResponseWriter
	kept *httptest.ResponseRecorder
}

func (b both) WriteHeader(status int) {
	b.kept.WriteHeader(status)
	b.ResponseWriter.WriteHeader(status)
}
func (b both) Write(p []byte) (int, error) {
	b.kept.Write(p)
	return b.ResponseWriter.Write(p)
}

func TestOpenAPI(t *testing.T) {
	r, d := newRig(t), describe(t)
	code, text := r.call("GET", "/v1/openapi.json", "")
	if code != 200 || !bytes.Equal([]byte(text), bytes.TrimSpace(described)) {
		t.Errorf("%d %.100s", code, text)
	}
	var served, told []string
	for _, one := range r.api.routes() {
		served = append(served, one.method+" "+one.path)
	}
	for path, item := range d.at(d.object, "paths") {
		for method := range maps.Keys(d.at(item)) {
			if method != "parameters" {
				told = append(told, strings.ToUpper(method)+" "+path)
			}
		}
	}
	slices.Sort(served)
	slices.Sort(told)
	if !slices.Equal(served, told) {
		t.Errorf("served\n%s\ndescribed\n%s", strings.Join(served, "\n"), strings.Join(told, "\n"))
	}
	server := r.server(t)
	r.withJobs()
	slices.Reverse(told)        // a job is begun before it is changed
	for _, path := range told { // the examples are obeyed
		method, path, _ := strings.Cut(path, " ")
		for _, content := range d.at(d.object, "paths", path, strings.ToLower(method), "requestBody", "content") {
			example := d.at(content)["example"]
			body, _ := json.Marshal(example)
			if bad := d.misfit(d.at(content)["schema"], example, "the example"); bad != "" {
				t.Errorf("%s: %s", path, bad)
			}
			request, _ := http.NewRequest(method, server.URL+strings.Replace(path, "{job}", "sale", 1), bytes.NewReader(body))
			answer, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(answer.Body)
			if answer.Body.Close(); err != nil || answer.StatusCode != 200 || bytes.Contains(text, []byte(`"code"`)) {
				t.Errorf("%s %s: %s %s, %v", path, body, answer.Status, text, err)
			}
		}
	}
}

func TestMisfits(t *testing.T) {
	d := describe(t)
	f := func(schema, text, want string) {
		t.Helper()
		var v any
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			t.Fatal(err)
		}
		if got := d.misfit(d.at(d.object, "components", "schemas", schema), v, "x"); got != want {
			t.Errorf("%s %s: %q, want %q", schema, text, got, want)
		}
	}
	f("Result", `{"delivered":1,"dropped":{"ttl":2}}`, "")
	f("Result", `{"delivered":1.5}`, "x.delivered is 1.5, no integer")
	f("Result", `{"delivered":1,"dropped":{"ttl":"2"}}`, "x.dropped.ttl is 2, no integer")
	f("Result", `{}`, "x has no delivered")
	f("Result", `{"delivered":1,"new":1}`, "x.new is not described")
	f("Message", `{"data":null,"ttl":1}`, "")
	f("Message", `{"data":1,"class":"odd"}`, "x.class is odd, none of [normal volatile stored]")
	f("Members", `{"group":"g","count":1,"connections":1,"members":[{"user":"a"}]}`, "x.members[] has no connections")
}
