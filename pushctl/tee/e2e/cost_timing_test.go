//go:build e2e

package e2e

import (
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// teeCost mirrors all users for a while. It returns the tap's CPU time per message by its own count, and the node's
// divided by that without a tee.
func teeCost(b *testing.B, c *crowd) (tap, rise float64) {
	measure := func() (node, tap float64) {
		c.pause(time.Second)
		from, err := c.node.api.Stats(c.ctx)
		check(b, err)
		c.pause(*step / 2)
		to, err := c.node.api.Stats(c.ctx)
		check(b, err)
		node = to.Process.CPUUserSeconds + to.Process.CPUSystemSeconds - from.Process.CPUUserSeconds - from.Process.CPUSystemSeconds
		messages := float64(to.Totals.Delivered - from.Totals.Delivered)
		return node / messages, (to.Tap.CPUSeconds - from.Tap.CPUSeconds) / messages
	}
	without, _ := measure()
	stream, err := c.node.api.Tee(c.ctx, pushdapi.TeeQuery{Sample: 100})
	check(b, err)
	defer stream.Close()
	c.running.Go(func() { _, _ = io.Copy(io.Discard, stream) })
	with, tap := measure()
	return tap, with / without
}

// BenchmarkTeeCost compares this build with the last release, in alternating rounds.
func BenchmarkTeeCost(b *testing.B) {
	const rounds = 7
	w := workload{users: 300, tls: true, tokens: true, visit: 30 * time.Second, path: "/v1/send", direct: 500, private: 300, rooms: 20}
	released := startCrowd(b, startProgram(b, filepath.Join(testrelease.Programs(b, testrelease.Latest), "pushd"), w, ""), w, 1)
	current := startCrowd(b, startNode(b, w, ""), w, 1)
	var taps, rises []float64
	for range rounds {
		oldTap, oldRise := teeCost(b, released)
		tap, rise := teeCost(b, current)
		taps = append(taps, tap/oldTap)
		rises = append(rises, rise/oldRise)
	}
	for unit, ratios := range map[string][]float64{"tap/released": taps, "node/released": rises} {
		slices.Sort(ratios)
		b.Logf("%s: %.2f", unit, ratios)
		b.ReportMetric(ratios[rounds/2], unit)
		if ratios[rounds/2] > 1.1 {
			b.Errorf("%s: a tee costs over a tenth more", unit)
		}
	}
}
