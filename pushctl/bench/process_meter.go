package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// processMeter measures the processes of control groups, which may be killed or replaced during a run.
type processMeter struct {
	cgroups []string
	cpu     map[int]time.Duration // the last reading of each process that was ever seen
}

func (m *processMeter) check() error {
	for _, folder := range m.cgroups {
		if _, err := processesOf(folder); err != nil {
			return fmt.Errorf("--cgroup %s: %w; expected a folder such as /sys/fs/cgroup/system.slice/pushd.service", folder, err)
		}
	}
	return nil
}

// read returns the seconds of CPU time so far, and the present memory without mapped files.
func (m *processMeter) read() (cpu float64, memory int64) {
	if m.cpu == nil {
		m.cpu = map[int]time.Duration{}
	}
	for _, folder := range m.cgroups {
		pids, _ := processesOf(folder) // systemd removes the group of a stopped service
		for _, pid := range pids {
			if used, err := processCPU(pid); err == nil {
				m.cpu[pid] = used
				memory += procfs.Host().Process(pid).Status().Sum("RssAnon", "RssShmem")
			}
		}
	}
	for _, used := range m.cpu {
		cpu += used.Seconds()
	}
	return cpu, memory
}

func processesOf(cgroup string) (pids []int, err error) {
	text, err := os.ReadFile(filepath.Join(cgroup, "cgroup.procs"))
	for word := range strings.FieldsSeq(string(text)) {
		pid, _ := strconv.Atoi(word)
		pids = append(pids, pid)
	}
	return pids, err
}
