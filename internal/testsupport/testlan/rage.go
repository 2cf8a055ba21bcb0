package testlan

import (
	"context"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

// Evils are things that can go wrong, by name: each is done, and undo makes it good.
type Evils map[string]func() (undo func())

// Rage does every evil in turn, in a random order, until ctx ends; the last one is
// undone. length draws how long each lasts, and heal waits until all is well again.
// It returns how often each was done.
func Rage(ctx context.Context, r *rand.Rand, evils Evils, length func(*rand.Rand) time.Duration, heal func()) (done map[string]int) {
	done = map[string]int{}
	names := slices.Sorted(maps.Keys(evils))
	for ctx.Err() == nil {
		for _, i := range r.Perm(len(names)) {
			if ctx.Err() != nil {
				break
			}
			undo := evils[names[i]]()
			done[names[i]]++
			hold(ctx, length(r))
			undo()
			heal()
			hold(ctx, time.Duration(300+r.IntN(400))*time.Millisecond)
		}
	}
	return done
}

// Briefly is a length for Rage, of 0.4 to 1.4 s.
func Briefly(r *rand.Rand) time.Duration { return time.Duration(400+r.IntN(1000)) * time.Millisecond }

// hold lets something last for a while.
func hold(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// RageFor is how long evil may rage: as E2E_NEMESIS says, else usually.
func RageFor(t testing.TB, usually time.Duration) time.Duration {
	t.Helper()
	text := os.Getenv("E2E_NEMESIS")
	if text == "" {
		return usually
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("E2E_NEMESIS: %v", err)
	}
	return d
}

// Seed is the seed of this run; E2E_SEED repeats one.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv("E2E_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("E2E_SEED: %v", err)
		}
	}
	t.Logf("E2E_SEED=%d", seed)
	return seed
}
