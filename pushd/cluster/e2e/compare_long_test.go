//go:build e2e && long

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// The limits that the manual states for default settings.
const (
	bystanderDelayMax = 5 * time.Second  // docs/concepts/delivery.md
	stopMax           = 10 * time.Second // docs/guides/containers.md
)

// TestNothingIsWorseThanInTheLastRelease runs each scenario on two builds, at default settings and with each build's own
// JavaScript publisher. It measures time, so it needs an idle machine.
func TestNothingIsWorseThanInTheLastRelease(t *testing.T) {
	baseline, candidate := cmp.Or(os.Getenv("E2E_BASELINE"), testrelease.Latest), os.Getenv("E2E_CANDIDATE")
	compare := func(name string, scenario func(*site)) {
		testlan.RunParallel(t, name, func(t *testing.T) {
			was, _ := runScenario(t, baseline, scenario)
			got, breaches := runScenario(t, candidate, scenario)
			t.Logf("baseline:  %+v\ncandidate: %+v", was, got)
			for _, finding := range append(got.WorseThan(was, 0.25, 2), breaches...) {
				t.Error(finding)
			}
		})
	}
	compare("bystander_crash", crashOfABystander)
	compare("crash", crashWithClients)
	compare("stop", stopOfAContainer)
	compare("upgrade", upgradeOfEachNode)
	compare("full_buffers", busyFeedsAndQuietRooms)
	compare("local_broadcast", drainsAfterALocalBroadcast)
}

// runScenario returns the harm to the clients, and the documented limits that a build has passed. An empty commit
// stands for this build.
func runScenario(t *testing.T, commit string, scenario func(*site)) (harm testdelivery.Harm, breaches []string) {
	ran := t.Run(cmp.Or(commit, "this_build"), func(t *testing.T) {
		s := newSite(t, commit)
		scenario(s)
		harm, breaches = s.finish(), s.breaches
	})
	switch {
	case !ran:
		t.FailNow()
	case harm.Owed == 0:
		t.Skip("a release has not been built: run scripts/build-release.sh")
	}
	return harm, breaches
}

// crashOfABystander kills a node without clients three times, because a delay depends on the publisher's random backoff.
func crashOfABystander(s *site) {
	s.route(0, 1)
	s.addCustomers(30)
	defer s.startTraffic()()
	bystander := s.nodes[2]
	for range 3 {
		s.pass(2 * time.Second)
		bystander.proc.Kill()
		s.pass(15 * time.Second)
		bystander.run()
		s.healthy()
		s.balanced()
	}
	if delay := s.history().Harm().DelayMax; delay > bystanderDelayMax {
		s.breach("the crash of a third node delayed a message by %v", delay)
	}
	if n := s.undercounted(); n > 3*2 { // only the messages under way at a crash may count as duplicates
		s.breach("%d results count fewer deliveries than there were", n)
	}
}

// crashWithClients pauses the traffic, so that the number of lost messages does not depend on the clients' random backoff.
func crashWithClients(s *site) {
	for i := range s.nodes {
		s.route(i)
		s.addCustomers(20)
	}
	stop := s.startTraffic()
	s.pass(3 * time.Second)
	stop()
	s.route(0, 1)
	s.nodes[2].proc.Kill()
	s.pass(time.Second)
	s.awaitCustomers()
	s.pass(bystanderDelayMax)
	defer s.startTraffic()()
	s.pass(3 * time.Second)
}

// stopOfAContainer stops a node as Docker does, behind a balancer that needs 6 s to notice. Some users are offline.
func stopOfAContainer(s *site) {
	s.route(2)
	away := s.addCustomers(30)
	s.addCustomers(60)
	s.route(0, 1, 2)
	defer s.startTraffic()()
	s.pass(2 * time.Second)
	setOffline(away, true)
	s.pass(3 * time.Second)
	stopping := s.nodes[2].proc
	if err := stopping.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	defer time.AfterFunc(6*time.Second, func() { s.route(0, 1) }).Stop()
	if !stopping.EndsWithin(stopMax) {
		s.breach("the node was still running %v after SIGTERM", stopMax)
		stopping.Kill()
	}
	s.route(0, 1)
	setOffline(away, false)
	s.awaitCustomers()
}

func upgradeOfEachNode(s *site) {
	s.route(0, 1, 2)
	s.addCustomers(60)
	defer s.startTraffic()()
	for _, n := range s.nodes {
		s.pass(2 * time.Second)
		n.upgrade()
		s.healthy()
	}
	s.pass(2 * time.Second)
	if n := s.reconnects(); n > 0 {
		s.breach("the upgrades closed %d connections", n)
	}
}

// busyFeedsAndQuietRooms fills the replay memory of a node with the messages to other users' token groups.
func busyFeedsAndQuietRooms(s *site) {
	const feeds, rounds = 100, 70 // 84 MB
	s.route(0)
	members := s.addCustomers(10)
	var groups []string
	for i := range feeds {
		groups = append(groups, fmt.Sprint("feed", i))
		s.run(s.newCustomer(fmt.Sprint("reader", i), groups[i]))
	}
	s.awaitCustomers()
	feed := func() {
		_, err := s.nodes[0].api.Broadcast(s.t.Context(), pushdapi.Send{Groups: groups, Data: fmt.Appendf(nil, "%q", strings.Repeat("x", 12_000))})
		if err != nil {
			s.t.Fatal(err)
		}
		s.pass(100 * time.Millisecond)
	}
	for range rounds {
		feed()
	}
	for range 4 {
		setOffline(members, true)
		for range 3 {
			feed()
			s.publish(roomOf(0), strings.Repeat("y", 12_000))
		}
		feed()
		setOffline(members, false)
		s.awaitCustomers()
	}
}

// drainsAfterALocalBroadcast waits until no release can suspect that a client has missed the broadcast.
func drainsAfterALocalBroadcast(s *site) {
	for i := range s.nodes {
		s.route(i)
		s.addCustomers(10)
	}
	if _, err := s.nodes[0].api.BroadcastHere(s.t.Context(), pushdapi.Send{Data: []byte(`"maintenance"`)}); err != nil {
		s.t.Fatal(err)
	}
	s.pass(80 * time.Second)
	for i, n := range s.nodes {
		s.route((i+1)%3, (i+2)%3)
		if _, err := n.api.Drain(s.t.Context(), pushdapi.DrainOrder{}); err != nil {
			s.t.Fatal(err)
		}
		testlan.Eventually(s.t, n.id+" has no clients", func() bool { return s.customersOn(i) == 0 })
		s.awaitCustomers()
		if _, err := n.api.Undrain(context.Background()); err != nil {
			s.t.Fatal(err)
		}
	}
}
