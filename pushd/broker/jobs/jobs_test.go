package jobs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// world is a store, and who was sent to how often.
type world struct {
	sync.Mutex
	values    map[string][]byte
	revisions map[string]uint64
	got       map[string]int
	fails     func() bool
}

var errLost = errors.New("lost")

func newWorld() *world {
	return &world{values: map[string][]byte{}, revisions: map[string]uint64{}, got: map[string]int{}, fails: func() bool { return false }}
}

func (w *world) Get(_ context.Context, key string) ([]byte, uint64, error) {
	w.Lock()
	defer w.Unlock()
	return w.values[key], w.revisions[key], nil
}

func (w *world) Put(_ context.Context, key string, value []byte, revision uint64) (bool, error) {
	w.Lock()
	defer w.Unlock()
	if w.fails() {
		return false, errLost
	}
	if w.revisions[key] != revision {
		return false, nil
	}
	if w.values[key], w.revisions[key] = value, revision+1; w.fails() {
		return false, errLost // the answer only
	}
	return true, nil
}

func (w *world) Drop(_ context.Context, word string) {
	w.Lock()
	defer w.Unlock()
	maps.DeleteFunc(w.revisions, func(key string, _ uint64) bool { return strings.HasPrefix(key, word+".") })
}

func (w *world) send(ctx context.Context, m *pushdapi.Send) (r pushdapi.Result, err error) {
	w.Lock()
	r.Dropped = map[string]uint64{}
	for _, u := range m.Users {
		if w.got[u]++; w.got[u] > 1 {
			r.Dropped["duplicate"]++
		} else {
			r.Stored++
		}
	}
	stalls := w.fails()
	w.Unlock()
	if stalls { // so long that another node takes over
		time.Sleep(2 * silenceMax)
	}
	return r, ctx.Err()
}

func (w *world) node(t *testing.T, name string) (*Jobs, context.CancelFunc) {
	s := New(Config{Node: name, Store: w, Knobs: NewKnobs(knob.NewRegistry()), Send: w.send, SliceMax: func() int64 { return 700 }})
	ctx, kill := context.WithCancel(t.Context())
	go s.Run(ctx)
	return s, kill
}

// start names each user twice.
func start(t *testing.T, s *Jobs, id string, users int, rate float64) error {
	_, err := s.Start(t.Context(), pushdapi.Send{ID: id, Class: "stored", Data: []byte("1")}, rate, Owner{}, func(add func(string) error, _ func()) (err error) {
		for i := 0; i < 2*users && err == nil; i++ {
			err = add(strconv.Itoa(i % users))
		}
		return err
	})
	return err
}

func after(t *testing.T, s *Jobs, d time.Duration, state string, least, most int) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	all, _ := s.List(t.Context())
	if j := all[len(all)-1]; j.State != state || j.Sent < least || j.Sent > most || j.Result.Stored != uint64(j.Sent) {
		t.Fatalf("%+v; want %s with %d to %d", j, state, least, most)
	}
}

func TestPaceAndStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		a, kill := w.node(t, "a")
		b, _ := w.node(t, "b")
		says := func(err error, want string) {
			t.Helper()
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Fatalf("%v, want %s", err, want)
			}
		}
		change := func(state string, rate float64) error {
			_, err := b.Change(t.Context(), "j", pushdapi.JobChange{State: state, Rate: rate})
			return err
		}
		says(change("paused", 0), "no such job")
		says(start(t, a, "j", 10, 0), "rate must")
		says(start(t, a, "j", 100_000, 10_000), "nil")
		says(start(t, b, "j", 5, 1), "nil") // the same again
		after(t, b, 2*time.Second, "running", 19_000, 20_000)
		says(change("", 1), "nil")
		kill()
		after(t, b, time.Minute, "running", 20_040, 20_050)
		says(change("paused", 0), "nil")
		after(t, b, time.Hour, "paused", 20_040, 20_050)
		says(change("running", 1000), "nil")
		after(t, b, time.Second, "running", 20_900, 21_050)
		says(change("cancelled", 0), "nil")
		after(t, b, time.Hour, "cancelled", 20_900, 21_050)
		says(change("running", 0), "can no longer be changed")
		for range 40 {
			says(start(t, b, "", 0, 1), "nil")
			after(t, b, 2*time.Second, "done", 0, 0)
		}
		if all, _ := b.List(t.Context()); len(all) > 17 || len(w.revisions) != 1 {
			t.Errorf("%d jobs and %d records are left", len(all), len(w.revisions))
		}
		for range 16 {
			says(start(t, b, "", 10, 1), "nil")
		}
		says(start(t, b, "", 10, 1), "jobs.max")
	})
}

// Writes and their answers are lost, and runners stand still while others go on.
func TestEachIsCountedOnce(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			w, r := newWorld(), rand.New(rand.NewPCG(seed, 0))
			a, _ := w.node(t, "a")
			w.node(t, "b")
			w.node(t, "c")
			if err := start(t, a, "j", 5000, 1234); err != nil {
				t.Fatal(err)
			}
			w.Lock()
			w.fails = func() bool { return r.IntN(8) == 0 }
			w.Unlock()
			if after(t, a, 20*time.Minute, "done", 5000, 5000); len(w.got) != 5000 {
				t.Errorf("seed %d: %d were sent to", seed, len(w.got))
			}
		})
	}
}

func startAs(t *testing.T, s *Jobs, by Owner) error {
	_, err := s.Start(t.Context(), pushdapi.Send{Class: "stored", Data: []byte("1")}, 1, by, func(add func(string) error, _ func()) (err error) {
		for i := 0; i < 500 && err == nil; i++ {
			err = add(strconv.Itoa(i))
		}
		return err
	})
	return err
}

func TestJobEndsWithItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		node := func(name string, valid func(string, string) bool) *Jobs {
			s := New(Config{Node: name, Store: w, Knobs: NewKnobs(knob.NewRegistry()), Send: w.send, SliceMax: func() int64 { return 700 }, TokenValid: valid})
			go s.Run(t.Context())
			return s
		}
		removed := time.Now().Add(10 * time.Second)
		a := node("a", func(name, _ string) bool { return name != "shop" || time.Now().Before(removed) })
		node("has other tokens", func(string, string) bool { return false })
		if err := startAs(t, a, Owner{Name: "shop", Token: "1"}); err != nil {
			t.Fatal(err)
		}
		after(t, a, 9*time.Second, "running", 8, 9)
		after(t, a, time.Minute, "failed", 9, 10)
		if err := startAs(t, a, Owner{Name: "brief", Expires: time.Now().Add(5 * time.Second)}); err != nil {
			t.Fatal(err)
		}
		after(t, a, time.Minute, "failed", 4, 5)
	})
}

func TestAnApplicationLeavesSlotsForOthers(t *testing.T) {
	s := New(Config{Store: newWorld(), Knobs: NewKnobs(knob.NewRegistry())})
	f := func(share string, want int) {
		t.Helper()
		n := 0
		for startAs(t, s, Owner{Name: fmt.Sprint("token", n), Share: share}) == nil {
			n++
		}
		if n != want {
			t.Errorf("%q started %d jobs, want %d", share, n, want)
		}
	}
	f("application shop", 8)
	f("application chat", 4)
	f("", 4)
}

func TestJobMustFinishBeforeItsListExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s := New(Config{Store: w, Knobs: NewKnobs(knob.NewRegistry())})
		expect := func(err error, refusal string) {
			t.Helper()
			if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
				t.Errorf("got %v, want %q", err, refusal)
			}
		}
		start := func(rate float64) error {
			_, err := s.Start(t.Context(), pushdapi.Send{ID: "sale"}, rate, Owner{}, func(add func(string) error, _ func()) (err error) {
				for i := 0; i <= int(pushdapi.JobLifetime.Seconds()) && err == nil; i++ {
					err = add(strconv.Itoa(i))
				}
				return err
			})
			return err
		}
		change := func(state string, rate float64) error {
			_, err := s.Change(t.Context(), "sale", pushdapi.JobChange{State: state, Rate: rate})
			return err
		}
		expect(start(1), "at least 2")
		if len(w.revisions) > 0 {
			t.Errorf("the refused job has left %d records", len(w.revisions))
		}
		expect(start(2), "")
		expect(change("", 1), "at least 2")
		expect(change(pushdapi.JobPaused, 0), "")
		time.Sleep(6 * 24 * time.Hour)
		expect(change(pushdapi.JobRunning, 0), "at least 8")
		expect(change(pushdapi.JobRunning, 8), "")
		time.Sleep(24 * time.Hour)
		expect(change("", rateMax), "start a new one")
		expect(change(pushdapi.JobCancelled, 0), "")
	})
}
