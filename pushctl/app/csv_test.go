package app

import (
	"strings"
	"testing"
)

func TestNewCSVColumnsGoAtTheEnd(t *testing.T) {
	type queue struct {
		Peak   int `json:"peak" added:"6"`
		Length int `json:"length"`
	}
	type row struct {
		Node   string `json:"node"`
		Second queue  `json:"second" added:"5"`
		First  queue  `json:"first"`
		State  string `json:"state"`
	}
	var out strings.Builder
	o := &Options{Env: &Env{Out: &out}, Format: "csv"}
	if err := o.Print(One(row{"gw-1", queue{1, 2}, queue{3, 4}, "serving"}, nil)); err != nil {
		t.Fatal(err)
	}
	const want = "node,first.length,state,second.length,second.peak,first.peak\ngw-1,4,serving,2,1,3\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
