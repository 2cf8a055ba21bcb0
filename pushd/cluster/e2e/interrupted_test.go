//go:build e2e

package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

var renamed = regexp.MustCompile(`renameat2?\(AT_FDCWD, "([^"]+)"`)

// steps runs pushctl, and returns the temporary files that it has renamed. Each step of a setup ends with a rename.
func (j *joined) steps(host string, args ...string) (files []string) {
	log := filepath.Join(j.home, "trace")
	traced := *j
	traced.wrapper = []string{"strace", "-f", "-o", log, "-e", "trace=/^renameat"}
	traced.do(host, args...)
	text, err := os.ReadFile(log)
	for _, m := range renamed.FindAllStringSubmatch(string(text), -1) {
		if strings.HasSuffix(m[1], ".new") || strings.HasSuffix(m[1], ".staged") { // others have random names
			files = append(files, m[1])
		}
	}
	if len(files) < 3 {
		j.t.Fatalf("pushctl %s has the steps %v: %v", args[0], files, err)
	}
	return files
}

// killAt runs pushctl until it renames or deletes a file.
func (j *joined) killAt(file, host string, args ...string) {
	j.t.Helper()
	traced := *j
	traced.wrapper = []string{"strace", "-f", "-o", os.DevNull, "-P", file, "-e", "inject=/^(renameat|unlinkat):signal=KILL"}
	out, err := traced.try(host, args...)
	if err == nil || !strings.Contains(err.Error(), "killed") {
		j.t.Fatalf("pushctl %s was not killed at %s: %v\n%s", args[0], file, err, out)
	}
}

// journal is the file in which pushctl records the steps of a setup, below a host's root.
const journal = "/etc/pushd/setup.json"

// killAtSteps runs pushctl twice for each of its next steps. It is killed before it records the step, and then just after.
func (j *joined) killAtSteps(count int, root, host string, args ...string) {
	j.t.Helper()
	traced := *j
	traced.wrapper = []string{"strace", "-f", "-o", os.DevNull, "-P", filepath.Dir(root + journal), "-e", "inject=fsync:signal=KILL"}
	for range count {
		j.killAt(root+journal+".new", host, args...)
		before, _ := os.ReadFile(root + journal)
		out, err := traced.try(host, args...)
		after, _ := os.ReadFile(root + journal)
		if err == nil || string(before) == string(after) {
			j.t.Fatalf("pushctl %s was not killed after a new step: %v\n%s", args[0], err, out)
		}
	}
}

// runSnippet runs the commands that init has printed, through a command that sets the user's environment.
func (j *joined) runSnippet(printed string, user ...string) {
	j.t.Helper()
	_, snippet, _ := strings.Cut(printed, "Try it:")
	shell := exec.Command(user[0], append(user[1:], "sh", "-ec", snippet)...)
	shell.Env = []string{"PATH=" + testlan.Program("") + ":" + os.Getenv("PATH")}
	received, err := shell.CombinedOutput()
	if err != nil || !strings.Contains(string(received), `"data":"hello"`) {
		j.t.Fatalf("the snippet%s\nprints %s: %v", snippet, received, err)
	}
}

// asNobody returns a command that runs its arguments as a user who can read root's files only through a stand-in for sudo.
func (j *joined) asNobody() []string {
	dir := testlan.ShortDir(j.t)
	sudo := "#!/bin/sh\nexec setpriv --reuid 0 env PATH=" + testlan.Program("") + ":$PATH \"$@\"\n"
	if err := errors.Join(os.Chmod(dir, 0o777), os.WriteFile(dir+"/sudo", []byte(sudo), 0o755)); err != nil {
		j.t.Fatal(err)
	}
	return []string{"setpriv", "--reuid", "65534", "--inh-caps", "+setuid", "--ambient-caps", "+setuid", "env", "TMPDIR=" + dir, "PATH=" + dir + ":/usr/bin:/bin"}
}

// TestInterruptedSetup kills each command at its first step, then at its second step, and so on. It learns the steps
// from a model run in another directory.
func TestInterruptedSetup(t *testing.T) {
	j := newJoined(t, nil)
	killAtEach := func(steps []string, host string, args ...string) {
		t.Helper()
		for _, file := range steps {
			j.killAt(strings.Replace(file, "/model-", "/", 1), host, args...)
		}
	}
	j.config = "model-admin"
	steps := j.steps("n1", "init", "--name", "n1", "--root", j.home+"/model-first")
	j.config = "admin"
	args := []string{"init", "--name", "n1", "--root", j.home + "/first"}
	killAtEach(append(steps, j.home+"/first"+journal+".new"), "n1", args...)
	underSudo := *j
	underSudo.wrapper = []string{"env", "SUDO_USER=nobody"}
	out := underSudo.do("n1", args...)
	tokens := regexp.MustCompile(`pf1\.\S+`).FindAllString(out, -1)
	if len(tokens) != 3 || !strings.Contains(out, "context fleet in") {
		t.Fatalf("the last init says:\n%s", out)
	}
	first := j.bootRoot("n1", j.home+"/first")
	j.says("n1", "nodes")
	testlan.Eventually(t, "n1 stores messages", func() bool { return stores(t, first, "kept") })
	j.nodes = []*node{first}
	j.healthy()
	j.runSnippet(out, j.asNobody()...)

	steps = j.steps("n2", "join", tokens[0], "--name", "n2", "--root", j.home+"/model-next")
	args = []string{"join", tokens[1], "--name", "n3", "--root", j.home + "/next"}
	killAtEach(steps, "n3", args...)
	j.do("n3", args...)
	third := j.bootRoot("n3", j.home+"/next")
	testlan.Eventually(t, "n3 stores messages", func() bool { return stores(t, third, "too") })
	j.do("n3", args...)

	model := j.do("", "invite", "--operator", "read")
	j.config = "model-laptop"
	steps = j.steps("", "join", model, "--name", "model")
	j.config = "laptop"
	killAtEach(steps, "", "join", tokens[2])
	j.do("", "join", tokens[2])
	j.says("n3", "--context", "fleet", "nodes")
}
