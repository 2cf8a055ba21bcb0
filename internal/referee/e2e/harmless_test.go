//go:build e2e && long

package e2e

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	random "math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

var (
	situationCount = flag.Int("referee.situations", 30, "how many harmless situations the crowd goes through")
	situationTime  = flag.Duration("referee.each", 2*time.Minute, "the time for a harmless situation and its aftermath")
)

// ordinaryWorkload has applications with 5 and 100 users beside a large one.
func ordinaryWorkload(large int) workload {
	return workload{seed: *firstSeed, nodes: 3, users: large + 105, smallApp: 100, tinyApp: 5, roomSize: 20, rate: 50, roomRate: 8, stored: 0.05}
}

// harmless is a situation in which every present user is served. run may return before the context ends.
type harmless struct {
	name string
	run  func(ctx context.Context)
}

func (w *world) harmlessSituations() []harmless {
	// At most 2,000 users act in a second, because they share the machine with the nodes.
	leave := func(d device, share float64, how absence, away time.Duration) func(context.Context) {
		return func(context.Context) {
			for _, p := range w.phones {
				if p.device == d && random.Float64() < share {
					time.AfterFunc(random.N(time.Duration(w.users)*time.Millisecond/2), func() { p.leave(how, away) })
				}
			}
		}
	}
	operate := func(n *node, args ...string) {
		out, err := n.Command(w.ctx, w.programs, args...).CombinedOutput()
		if err != nil {
			w.t.Errorf("pushctl %v: %v\n%s", args, err, out)
		}
	}
	return []harmless{
		{"laptops close, and wake together", leave(laptop, 0.6, vanishing, longAbsence)},
		{"a campaign", func(ctx context.Context) { repeat(ctx, 2*w.rate, w.sendToOfflineUser) }},
		{"all tabs reload", leave(tab, 1, closing, 500*time.Millisecond)},
		{"a live upgrade", func(context.Context) { w.upgrade(w.fleet[0]) }},
		{"rooms get busy and go quiet", func(ctx context.Context) {
			repeat(ctx, 40, func() { w.sendToGroup(w.phones[random.IntN(200)].groups[0]) })
		}},
		{"a drain", func(ctx context.Context) {
			n := w.fleet[1]
			n.closed.Store(true)
			if _, err := n.api.Drain(w.ctx, pushdapi.DrainOrder{Rate: 100}); err != nil {
				w.t.Error(err)
			}
			<-ctx.Done()
			operate(n, "undrain")
			n.closed.Store(false)
		}},
		{"a reconnect storm", func(context.Context) {
			for _, p := range w.phones {
				p.drop()
				pause(w.ctx, time.Millisecond)
			}
		}},
		{"a lull", func(ctx context.Context) {
			w.silent.Store(true)
			<-ctx.Done()
			w.silent.Store(false)
		}},
		{"most users leave", func(ctx context.Context) {
			leave(mobile, 0.8, closing, longAbsence)(ctx)
			leave(tab, 0.8, closing, longAbsence)(ctx)
		}},
		{"a scanner", func(ctx context.Context) { repeat(ctx, 10, w.scan) }},
	}
}

// upgrade replaces the process of a node, and stops the new one at the end of the test.
func (w *world) upgrade(n *node) {
	end, err := n.api.Upgrade(w.ctx, func(string) {})
	if err != nil || end.PID == 0 {
		w.t.Errorf("upgrade: %+v, %v", end, err)
		return
	}
	successor, _ := os.FindProcess(end.PID)      // never fails on Linux
	w.t.Cleanup(func() { _ = successor.Kill() }) // a later upgrade may have ended it
}

// scan sends an invalid request from an address that no user has.
func (w *world) scan() {
	from := &net.TCPAddr{IP: net.IPv4(127, 9, 0, byte(1+random.IntN(200)))}
	socket, err := (&net.Dialer{LocalAddr: from}).DialContext(w.ctx, "tcp", w.fleet[0].clients)
	if err != nil {
		return
	}
	defer socket.Close()
	fmt.Fprint(socket, "GET /admin HTTP/1.1\r\nHost: x\r\n\r\n")
	_, _ = socket.Read(make([]byte, 512))
}

func TestScoreOfAnOrdinaryHour(t *testing.T) { scoreHarmless(t, 1000, *situationCount) }

func TestScoreOfALargeCrowd(t *testing.T) { scoreHarmless(t, 20_000, 5) }

func scoreHarmless(t *testing.T, users, situations int) {
	w := newWorld(t, ordinaryWorkload(users))
	alerts, started, all := w.startPrometheus(), time.Now(), w.harmlessSituations()
	pause(w.ctx, learnFor)
	var samples, healthy, uncritical, accurate int
	for i := range situations {
		s := all[i%len(all)]
		ctx, cancel := context.WithTimeout(w.ctx, *situationTime/2)
		var running sync.WaitGroup
		running.Go(func() { s.run(ctx) })
		for end := time.Now().Add(*situationTime); time.Now().Before(end); pause(w.ctx, 5*time.Second) {
			var report health.Report
			w.ask(&report, "status")
			truth := w.records.unserved(w.phones)
			samples++
			if report.State == health.StateOK {
				healthy++
			} else {
				t.Logf("%s, with %d users hurt: %s: %v %v", s.name, truth, report.State, report.Problems, report.Unseen)
			}
			if report.State != pushdapi.SeverityCritical {
				uncritical++
			}
			if claim := cmp.Or(report.Service, &pushdapi.Service{}); 100*math.Abs(float64(claim.Unserved)-float64(truth)) < float64(claim.Users) {
				accurate++
			} else {
				t.Logf("%s: %d users are hurt, but status says %d of %d", s.name, truth, claim.Unserved, claim.Users)
			}
		}
		running.Wait()
		cancel()
	}
	score(t, "samples of status have nothing critical", uncritical, samples, 1, 1)
	score(t, "are healthy", healthy, samples, 0.99, 0.99)
	score(t, "have the unserved users within one percentage point", accurate, samples, 0.95, 1)
	pages := alerts.fired("page", started)
	t.Logf("score: the pages are %v, and the tickets %v; the goal is no page", pages, alerts.fired("ticket", started))
	if pages != nil {
		t.Fail()
	}
}

// The rollouts run four at a time, as those of several operators do.
func TestScoreOfHarmlessRollouts(t *testing.T) {
	w := newWorld(t, ordinaryWorkload(500))
	pause(w.ctx, learnFor)
	var finished atomic.Int32
	var operators sync.WaitGroup
	for knob, value := range map[string]int{"recorder.bundles_max": 21, "queue.messages_max": 900, "gc.percent": 150, "conn.groups_max": 70} {
		operators.Go(func() {
			for i := range 5 {
				out, err := w.fleet[0].Command(w.ctx, w.programs, "knob", "set", knob, fmt.Sprint(value+i), "--plan", "1,10%,all", "--soak", "30s").CombinedOutput()
				if err == nil {
					finished.Add(1)
				} else {
					t.Logf("%s", out)
				}
			}
		})
	}
	operators.Wait()
	score(t, "harmless rollouts finish", int(finished.Load()), 20, 0.95, 1)
}
