package tune

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// defaultsNeed is the memory for which the defaults of the budgets are made.
const defaultsNeed = 2 << 30

// budget is a knob's share of the memory limit.
type budget struct {
	knob              string
	divisor, leastMiB int64 // divisor is 0 if the knob keeps its default
	always            bool  // also from defaultsNeed upwards
}

func budgets() []budget {
	return []budget{
		{"gc.memory_limit", 2, 64, true}, // less would keep the GC of an idle node busy
		{"memory.message_bytes_max", 4, 16, false},
		{"conns.buffer_bytes_max", 8, 8, false},
		{"inbox.cache_bytes_max", 16, 4, false},
		{"replay.bytes_max", 32, 2, false},
		{"replay.group_bytes_max", 32, 2, false},
		{"history.bytes_max", 128, 1, false},
		{"inbox.write_bytes_max", 128, 2, false},
		{"link.bytes_max", 128, 4, false},
		{"publish.budget_bytes", 0, 0, false},
	}
}

// BudgetProblem names the budgets that exceed the memory limit, which is in bytes and 0 for none. It returns nil if all fit.
func BudgetProblem(r *knob.Registry, limit int64) *pushdapi.Problem {
	if limit <= 0 {
		return nil
	}
	var above []string
	for _, b := range budgets() {
		if k, err := r.Get(b.knob); err == nil && k.Bytes() > limit {
			above = append(above, k.Name+" is "+k.Value)
		}
	}
	if above == nil {
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemBudgetTooHigh, Message: fmt.Sprintf(
		"%s, but the control group allows %dMiB, so the node can be killed under load; lower the budget or raise the limit", strings.Join(above, " and "), limit>>20)}
}

// FitMemory derives start values from the memory limit of the process, which is in bytes and 0 for none. The Go
// runtime gets half of the limit. Below defaultsNeed, the budgets shrink in proportion. Call FitMemory first, so
// that every explicit setting wins.
//
// retain.bytes_max stays as it is, because all nodes must keep the same last values.
func FitMemory(r *knob.Registry, limit int64) error {
	if limit <= 0 {
		return nil
	}
	values := map[string]string{}
	for _, b := range budgets() {
		if b.divisor > 0 && (b.always || limit < defaultsNeed) {
			values[b.knob] = strconv.FormatInt(max((limit/b.divisor)>>20, b.leastMiB), 10) + "MiB"
		}
	}
	_, err := r.SetMany(values, "memory limit", fmt.Sprintf("the control group allows %dMiB", limit>>20))
	return err
}
