//go:build integration

package store

import (
	"testing"
	"time"
)

// TestNeededVoterChangesAddress moves a member without which the cluster has no majority.
func TestNeededVoterChangesAddress(t *testing.T) {
	t.Parallel()
	f := func(members int, change func(*Config)) {
		c := foundCluster(t, members, newPipeNet())
		c.write("a")
		c.kill("k1")
		c.addrs["k1"] = "moved:1"
		c.start("k1", change, func(cfg *Config) {
			if members > 1 {
				cfg.Join = []string{c.address("k2")}
			}
		})
		c.eventually("the new address is recorded", func() bool {
			m, _ := c.leader().member("k1")
			return m.Address == "moved:1" && m.Voter
		})
		c.write("b")
		c.agree("a", "b")
	}
	f(1, func(*Config) {})
	f(2, func(*Config) {})
	f(2, func(cfg *Config) { cfg.Timing.Heartbeat, cfg.Timing.Election = time.Hour, time.Hour }) // the other member must lead
}

func TestMemberReturnsFromAnUnreachableAddress(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 3, newPipeNet())
	c.write("a")
	c.agree("a")
	c.kill("k1")
	c.write("b")
	leader := c.leader()
	_, reads := leader.machine.machine.Versions()
	if r := leader.answer(call{Kind: callJoin, ID: "k1", Address: "typo:1", Cluster: leader.ident.cluster(), Reads: reads}); r.Error == "" {
		t.Error("the leader has recorded an address that it cannot reach")
	}
	c.start("k1")
	c.agree("a", "b")
}
