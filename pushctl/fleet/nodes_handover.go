package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

const (
	// handOverMax limits the wait for the spare hosts, which may have to copy the whole store.
	handOverMax = 10 * time.Minute
	// blockedMax limits the wait for a blocked removal. A replica can report late that it is in sync again.
	blockedMax = 15 * time.Second
)

// handOver follows the move of a host's roles to spare hosts.
type handOver struct {
	f         *app.Fleet
	name, why string
	own       bool // f reaches the leader only through the host's keeper
	recorded  bool // the keepers go on without this command
}

func refusedWith(err error, code keeperapi.Code) bool {
	refusal, refused := errors.AsType[*keeperapi.Error](err)
	return refused && refusal.Code == code
}

// begin records the removal if the keepers can, and returns when the host can be removed. It updates the plan.
func (h *handOver) begin(ctx context.Context, token string, plan *keeperapi.Removal) error {
	recorded, err := h.f.BeginRemoval(ctx, h.name, keeperapi.LeaveRequest{Token: token, Why: h.why})
	h.recorded = err == nil
	if h.recorded && plan.Leaving == nil && recorded.Leaving != nil && !slices.Contains(recorded.Leaving, h.name) {
		*plan = *recorded
		fmt.Fprintln(h.f.Err, "another removal has just begun, so the plan is now:\n"+strings.Join(planLines(plan), "\n"))
	}
	if err == nil || refusedWith(err, keeperapi.CodeNotFound) {
		err = h.await(ctx)
	}
	switch {
	case ctx.Err() != nil && h.recorded:
		return h.unfinished("this command was interrupted")
	case ctx.Err() != nil:
		return interruptedRemoval(h.name)
	}
	return err
}

func (h *handOver) unfinished(why string) error {
	next := "see pushctl status, and repeat this command"
	if h.recorded {
		next = "the keepers go on with it: follow it with pushctl status, or undo it with pushctl nodes remove " + h.name + " --cancel"
	}
	return app.Partial(errors.New(table.Safe("the removal of " + h.name + " has not finished (" + why + "); " + next)))
}

// await returns when the spare hosts have taken over.
func (h *handOver) await(parent context.Context) error {
	ctx, cancel := context.WithTimeout(parent, handOverMax)
	defer cancel()
	progress, last := app.Progress{Options: h.f.Options}, "no keeper responds"
	for advanced := time.Now(); ; {
		r, err := h.f.HandOver(ctx, h.name, keeperapi.HandOverRequest{Why: h.why}, h.recorded)
		stuck := time.Since(advanced) > blockedMax
		switch {
		case err == nil && r.Blocked != "":
			if stuck {
				return h.unfinished(r.Blocked)
			}
		case err == nil && len(r.Pending) == 0, refusedWith(err, keeperapi.CodeNotFound):
			return nil
		case err == nil:
			last = r.Pending[0]
			advanced = time.Now()
			progress.Tell(table.Safe(last))
		case ctx.Err() == nil && !app.IsTransient(err) && !app.IsSilence(err) && !refusedWith(err, keeperapi.CodeUnknownState):
			return err
		case h.own && stuck:
			return unconfirmedRemoval(h.name)
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return cmp.Or(parent.Err(), h.unfinished(last))
		}
	}
}
