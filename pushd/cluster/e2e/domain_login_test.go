//go:build e2e

package e2e

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestDomainThatLeadsNowhereIsAnIncident changes the address of a domain while the node itself stays reachable.
func TestDomainThatLeadsNowhereIsAnIncident(t *testing.T) {
	j := newJoined(t, nil)
	defer j.endSuccessors("n1")
	hosts := j.file(j.home+"/hosts", j.lan.Addr("n1")+" "+testacme.Domain+"\n")
	if err := unix.Mount(hosts, "/etc/hosts", "", unix.MS_BIND, ""); err != nil { // in the test's own mount namespace
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount("/etc/hosts", unix.MNT_DETACH) })
	pebble := testacme.Start(t, "10.77.0.1", 443)
	pebble.Resolve(j.lan.Addr("n1"))
	host := j.setUp("n1", append([]string{"init"}, pebble.Flags()...)...)
	testlan.Eventually(t, "test logins pass five times", func() bool {
		s := host.stats()
		return s != nil && slices.ContainsFunc(s.Series, func(one pushdapi.Series) bool {
			passes := slices.DeleteFunc(one.Counts, func(n uint32) bool { return n == 0 })
			return one.SeriesKey == pushdapi.SeriesKey{Kind: pushdapi.RequestTest, Part: testacme.Domain} && len(passes) >= 5
		})
	})
	j.file(hosts, "10.77.0.1 "+testacme.Domain+"\n")
	j.says("test logins through "+testacme.Domain+" fail", "status")
}
