package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// joinPoll is the interval at which the keepers are asked whether a node has joined.
const joinPoll = 100 * time.Millisecond

// WithNode calls do, and repeats it for up to --timeout while the keepers refuse it because they know no knobs. They
// learn the knobs from the nodes, so this happens in a new fleet, and while the only node restarts or upgrades.
// Of nested calls, only the outermost repeats.
func (f *Fleet) WithNode(ctx context.Context, do func() error) error {
	if f.repeats {
		return do()
	}
	f.repeats = true
	defer func() { f.repeats = false }()
	limit := time.After(f.Timeout)
	for known, told := false, false; ; {
		err := do()
		e, ok := errors.AsType[*keeperapi.Error](err)
		if !ok || e.Code != keeperapi.CodeUnknownKnob || known {
			return err
		}
		knobs, listErr := f.Knobs(ctx, f.Read)
		if listErr != nil {
			return err
		}
		if known = len(knobs) > 0; known {
			continue // a node may have joined since the refusal
		}
		if !told {
			told = true
			fmt.Fprintln(f.Err, "no node is connected to the keepers: waiting for the first node")
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-limit:
			return err
		case <-time.After(joinPoll):
		}
	}
}

// AskWithNode is WithNode for a request that has a result.
func AskWithNode[T any](ctx context.Context, f *Fleet, ask func() (T, error)) (result T, err error) {
	err = f.WithNode(ctx, func() (err error) {
		result, err = ask()
		return err
	})
	return result, err
}
