package tune

import (
	"fmt"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/knob"
)

// defaultsNeed is the memory for which the defaults of the budgets are made.
const defaultsNeed = 2 << 30

// FitMemory derives start values from the memory limit of the process, which is in bytes and 0 for none. The Go
// runtime gets half of the limit. Below defaultsNeed, the budgets shrink in proportion. Call FitMemory first, so
// that every explicit setting wins.
//
// retain.bytes_max stays as it is, because all nodes must keep the same last values.
func FitMemory(r *knob.Registry, limit int64) error {
	if limit <= 0 {
		return nil
	}
	share := func(divisor, leastMiB int64) string {
		return strconv.FormatInt(max((limit/divisor)>>20, leastMiB), 10) + "MiB"
	}
	values := map[string]string{"gc.memory_limit": share(2, 64)} // less would keep the GC of an idle node busy
	if limit < defaultsNeed {
		values["memory.message_bytes_max"] = share(4, 16)
		values["conns.buffer_bytes_max"] = share(8, 8)
		values["inbox.cache_bytes_max"] = share(16, 4)
		values["replay.bytes_max"] = share(32, 2)
		values["replay.group_bytes_max"] = share(32, 2)
		values["history.bytes_max"] = share(128, 1)
		values["inbox.write_bytes_max"] = share(128, 2)
		values["link.bytes_max"] = share(128, 4)
	}
	_, err := r.SetMany(values, "memory limit", fmt.Sprintf("the control group allows %dMiB", limit>>20))
	return err
}
