// Package speed measures how fast a machine is, so that the CPU times of two machines can be compared.
package speed

import (
	"os"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Machine measures once, for about 2 ms. It is not safe for concurrent use.
type Machine struct {
	id      string
	fastest time.Duration
}

// Describe returns the kernel's boot ID, and the seconds that the machine needs for a fixed task.
func (m *Machine) Describe() (id string, seconds float64) {
	if m.fastest == 0 {
		m.id = pushdapi.Here().Boot
		m.fastest = task()
		for range 15 { // the fastest round was not interrupted
			m.fastest = min(m.fastest, task())
		}
	}
	return m.id, m.fastest.Seconds()
}

// task mixes system calls and branches, as a node does.
func task() time.Duration {
	begin := time.Now()
	var numbers [2048]uint32
	for i := range numbers {
		numbers[i] = uint32(i*i) * 2654435761
	}
	slices.Sort(numbers[:])
	for range 400 {
		os.Getppid()
	}
	return time.Since(begin)
}
