package badjson

import (
	"encoding/json"
	"testing"
)

func TestExplain(t *testing.T) {
	type Target struct {
		Users []string `json:"users"`
	}
	f := func(body, want string) {
		t.Helper()
		var request struct {
			Target
			Count uint `json:"count"`
		}
		if got := Explain(json.Unmarshal([]byte(body), &request)); got != want {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
	f(`{"users":[1,2]}`, `the field "users" has a number where a string in double quotes is expected`)
	f(`{"users":"ann"}`, `the field "users" has a string where an array is expected`)
	f(`{"count":-1}`, `the field "count" has -1 where a whole number within its range is expected`)
	f(`[]`, "the body has an array where an object is expected")
	f(`{`, "unexpected end of JSON input")
}
