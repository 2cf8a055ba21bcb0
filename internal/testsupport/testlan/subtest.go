package testlan

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// subtestEnv names the only subtest that a child of RunParallel runs.
const subtestEnv = "TESTLAN_SUBTEST"

// RunParallel runs f as a parallel subtest of the top-level test t, in a process with its own network and mounts.
// That process runs t again, so t must do nothing expensive outside its subtests.
func RunParallel(t *testing.T, name string, f func(*testing.T)) {
	if only := os.Getenv(subtestEnv); only != "" {
		if only == name {
			t.Run(name, f)
		}
		return
	}
	cmd := exec.Command("/proc/self/exe", "-test.v", "-test.run=^"+t.Name()+"$", "-test.timeout="+flag.Lookup("test.timeout").Value.String())
	cmd.Env = append(os.Environ(), subtestEnv+"="+name)
	cmd.SysProcAttr = apart()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		out, err := cmd.CombinedOutput()
		ended := func(result string) bool {
			return err == nil && strings.Contains(string(out), "--- "+result+": "+t.Name()+" ")
		}
		if ended("SKIP") {
			t.Skipf("%s", out)
		}
		if !ended("PASS") {
			t.Fatalf("the subtest did not pass: %v\n%s", err, out)
		}
	})
}
