package figures

import (
	"math"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// stoppedTest is the environment variable that makes the test binary a process
// that measures its standstill while another stops it.
const stoppedTest = "FIGURES_STOPPED"

func TestMain(m *testing.M) {
	if os.Getenv(stoppedTest) == "" {
		os.Exit(m.Run())
	}
	taker := New(Config{})
	stop := make(chan struct{})
	go taker.Watch(stop)
	os.Stdout.WriteString("ready\n")
	for range time.Tick(10 * time.Millisecond) {
		if total, longest := taker.Standstill(); longest >= 0.4 && total >= longest {
			os.Exit(0)
		}
	}
}

// TestAStoppedProcessKnows stops a process for half a second at a time.
func TestAStoppedProcessKnows(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), stoppedTest+"=1")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		_, err = out.Read(make([]byte, 6))
	}
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for { // again, if it was stopped before it began to measure
		_ = cmd.Process.Signal(syscall.SIGSTOP)
		<-time.After(600 * time.Millisecond)
		_ = cmd.Process.Signal(syscall.SIGCONT)
		select {
		case err := <-ended:
			if err != nil {
				t.Error(err)
			}
			return
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func TestStandstillIsForgotten(t *testing.T) {
	taker, at := New(Config{}), time.Unix(1000, 0)
	f := func(after, late time.Duration, total, longest float64) {
		t.Helper()
		taker.still.note(at.Add(after), late)
		if sum, most := taker.Standstill(); math.Abs(sum-total) > 1e-9 || most != longest {
			t.Errorf("after %s: %v in all, %v at most; want %v and %v", after, sum, most, total, longest)
		}
	}
	f(0, 500*time.Millisecond, 0.5, 0.5)
	f(time.Second, 5*time.Millisecond, 0.5, 0.5) // any machine does that
	f(12*time.Second, 100*time.Millisecond, 0.6, 0.5)
	f(23*time.Second, 0, 0.6, 0.1)
	f(34*time.Second, 0, 0.6, 0)
}

func TestStandstillPercent(t *testing.T) {
	var s standstill
	f := func(at, late time.Duration, wantLongest, want float64) {
		t.Helper()
		s.note(time.Unix(1000, 0).Add(at), late)
		_, longest, percent := s.read()
		if longest != wantLongest || math.Abs(percent-want) > 1e-9 {
			t.Errorf("after %s: %v %% and up to %v s, want %v and %v", at, percent, longest, want, wantLongest)
		}
	}
	f(0, 0, 0, 0)
	f(time.Second, 80*time.Millisecond, 0.08, 0.8) // of a span that it has not lived through yet
	f(10*time.Second, 920*time.Millisecond, 0.92, 10)
	f(15*time.Second, 2*time.Second, 2, 20)
	f(25*time.Second, 0, 2, 2.92/24*100) // without the first span
	f(68*time.Second, 43*time.Second, 43, 43./53*100)
	f(81*time.Second, 0, 43, 43./56*100) // a stall counts for as long as it is the longest
	f(91*time.Second, 0, 0, 0)
}

func TestWaitsCoverEveryPhase(t *testing.T) {
	var s standstill
	synctest.Test(t, func(t *testing.T) { // where the shared instants are always a whole period away
		quarters := map[time.Duration]bool{}
		for round := range 1000 * randomEvery {
			if wait := s.nextWait(round); wait > wakeEvery {
				t.Fatalf("a wait of %s", wait)
			} else if wait < wakeEvery {
				quarters[4*wait/wakeEvery] = true
			}
		}
		if len(quarters) != 4 {
			t.Errorf("waits end only in these quarters of the period: %v", quarters)
		}
	})
	s.note(time.Now(), wakeLate)
	for round := range randomEvery {
		if wait := s.nextWait(round); wait != wakeEvery {
			t.Errorf("a wait of %s after a stall", wait)
		}
	}
}
