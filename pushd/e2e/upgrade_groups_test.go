//go:build e2e

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// upgradeKeepsGroupLog resumes a group after an upgrade, from a position and with a message from before it.
func upgradeKeepsGroupLog(t *testing.T, b *builds) {
	b.install()
	p := serving(t, launchAt(t, b.installed))
	publish := func(data string) {
		if _, err := p.API.Send(t.Context(), pushdapi.Send{Group: "room", Data: []byte(data)}); err != nil {
			t.Fatal(err)
		}
	}
	stays := dial(t, p, "user=a&subscribe=room").opened()
	start := regexp.MustCompile(`"gpos":"(\w+)"`).FindStringSubmatch(stays.next(`"position"`))[1]
	publish(`"before"`)
	b.install()
	if _, err := p.upgrade(); err != nil {
		t.Fatal(err)
	}
	publish(`"after"`)
	back := dial(t, p, "user=b&subscribe=room@"+start).opened()
	for _, data := range []string{`"before"`, `"after"`} {
		if got, want := back.next(data), stays.next(data); got != want {
			t.Errorf("the client that resumes gets %s, and the client that stays %s", got, want)
		}
	}
}

func TestUpgradeAndRollbackKeepGroups(t *testing.T) {
	t.Parallel()
	old, current := filepath.Join(testrelease.Programs(t, testrelease.Latest), "pushd"), filepath.Join(bin, "pushd")
	installed := filepath.Join(t.TempDir(), "pushd")
	install := func(program string) {
		if out, err := exec.Command("install", program, installed).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	install(old)
	p := serving(t, launchAt(t, installed, "--knob", "retain.bytes_max=0"))
	// The new process learns this limit only after the pre-copy.
	if _, err := p.API.SetKnob(t.Context(), "retain.bytes_max", pushdapi.KnobSet{Value: "1MiB"}); err != nil {
		t.Fatal(err)
	}
	stays := dial(t, p, "user=a&subscribe=room").opened()
	start := regexp.MustCompile(`"gpos":"(\w+)"`).FindStringSubmatch(stays.next(`"position"`))[1]
	var frames []string
	for i, program := range []string{current, current, old, current} {
		data := fmt.Sprintf(`"value-%d"`, i)
		if _, err := p.API.Send(t.Context(), pushdapi.Send{Group: "room", Data: []byte(data), Retain: true}); err != nil {
			t.Fatal(err)
		}
		frames = append(frames, stays.next(data))
		install(program)
		p.upgradeAndWait()
		dial(t, p, "user=b&subscribe=room").opened().next(`"retained":true,"data":` + data)
		back := dial(t, p, "user=c&subscribe=room@"+start).opened()
		for _, want := range frames {
			if got := back.next(`"data"`); got != want {
				t.Fatalf("after switch %d, the client that resumes gets %s, want %s", i, got, want)
			}
		}
	}
}

// upgradeAndWait upgrades the node, and waits until the old process has exited.
func (p *process) upgradeAndWait() pushdapi.UpgradeStep {
	p.t.Helper()
	old := cmp.Or(p.heir, p.Cmd.Process.Pid)
	step, err := p.upgrade()
	if err != nil {
		p.t.Fatal(err)
	}
	eventually(p.t, "the old process exits", func() bool { return exited(old) })
	return step
}

// exited reports whether a process has ended, even if its parent has not yet waited for it.
func exited(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(stat), ") Z ")
}
