package app

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestNewCSVColumnsGoAtTheEnd(t *testing.T) {
	f := func(declared, listed, want string) {
		t.Helper()
		columns := strings.Fields(declared)
		columns = arrangeColumns(columns, strings.Fields(listed))
		if got := strings.Join(columns, " "); got != want {
			t.Errorf("%s in the order %s: got %s, want %s", declared, listed, got, want)
		}
	}
	f("b a", "", "b a")
	f("state node", "node (gone) state", "node gone state")
	f("node queue.peak queue.length state", "node queue.length state", "node queue.length state queue.peak")
	f("by.a by.new.x by.z state", "by state by.new", "by.a by.z state by.new.x")
}

func TestListedColumnsBelongToTheirTypes(t *testing.T) {
	if listed := listedColumns(&pushdapi.Stats{}); !slices.Contains(listed, "node") {
		t.Errorf("the columns of the statistics are %q", listed)
	}
	for _, block := range strings.Split(columnOrders, "\n\n")[1:] {
		heading, _, _ := strings.Cut(block, "\n")
		pkg, name, _ := strings.Cut(heading, ".")
		files, _ := exec.Command("grep", "-rlE", "--include=*.go", "^\\s*type "+name+" struct", "..", "../../internal").Output()
		if !strings.Contains(string(files), "/"+pkg+"/") {
			t.Errorf("columns.txt lists the type %s, which does not exist", heading)
		}
	}
}
