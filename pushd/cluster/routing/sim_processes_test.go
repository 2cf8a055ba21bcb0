//go:build (integration || long) && fewpartitions

package routing

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
)

// RunSeeds runs the simulations whose names match a pattern. It divides their seeds among one process for each processor.
func RunSeeds(t *testing.T, pattern string, seeds uint64) {
	processes := uint64(runtime.GOMAXPROCS(0))
	share := (seeds + processes - 1) / processes
	var running sync.WaitGroup
	for i := range processes {
		running.Go(func() {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.cpu=1", "-test.run="+pattern,
				fmt.Sprint("-sim.first=", i*share), fmt.Sprint("-sim.seeds=", share), fmt.Sprint("-sim.clientseeds=", share), "-test.v")
			// A sync.Pool keeps the nodes of a finished seed alive for one more collection. Without a limit, the collector
			// takes them for live memory, and its goal grows with every cycle.
			cmd.Env = append(os.Environ(), "GOGC=300", "GOMEMLIMIT=512MiB")
			out, err := cmd.CombinedOutput()
			t.Logf("%d seeds from %d:\n%s", share, i*share, out)
			if err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
}
