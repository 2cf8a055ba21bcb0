package figures

import (
	"encoding/json"
	"hash/crc32"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// problems has a series for each health rule that a node evaluates.
func problems() (all []Figure) {
	for _, rule := range health.Rules() {
		if !rule.OfNode() {
			continue
		}
		all = append(all, level("", `pushd_problem{reason="`+rule.Code+`"}`, "", "1 while the node has this problem, absent otherwise; pushctl status describes it.", func(s *Sample) float64 {
			if slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == rule.Code }) {
				return 1
			}
			return math.NaN()
		}))
	}
	return live(all...)
}

// fleetWide are the values that alerts compare between nodes. A node without peers has none.
func fleetWide() []Figure {
	inFleet := func(get func(*Sample) float64) func(*Sample) float64 {
		return func(s *Sample) float64 {
			if s.Engine == nil || s.Engine.Peers == 0 {
				return math.NaN()
			}
			return get(s)
		}
	}
	return live(
		level("", "pushd_time_seconds", "s", "Unix time by the node's clock; absent without peers.", inFleet(func(s *Sample) float64 { return float64(s.At.UnixMilli()) / 1e3 })),
		level("", "pushd_settings_hash", "", "Checksum of the start settings that a fleet's nodes should share; absent without peers.", inFleet(func(s *Sample) float64 {
			text, _ := json.Marshal(s.Settings) // strings always encode, and keys are sorted
			return float64(crc32.ChecksumIEEE(text))
		})))
}
