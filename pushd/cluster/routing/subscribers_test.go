package routing

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

func TestSubscribersMatchAMap(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		var s subscribers
		model, names := map[partition.Name][]slot{}, 0
		without := func(name partition.Name, gateway slot) {
			if model[name] = slices.DeleteFunc(model[name], func(g slot) bool { return g == gateway }); len(model[name]) == 0 {
				delete(model, name)
			}
		}
		for range 5000 {
			name, gateway := user(random.IntN(1+10*int(seed))), slot(random.IntN(4))
			switch step := random.IntN(100); {
			case step < 55:
				names += s.add(name, gateway)
				if !slices.Contains(model[name], gateway) {
					model[name] = append(model[name], gateway)
				}
			case step < 99:
				names += s.remove(name, gateway)
				without(name, gateway)
			default:
				names += s.removeGateway(gateway)
				for name := range model {
					without(name, gateway)
				}
			}
			var got []slot
			for _, entry := range s.of(name) {
				got = append(got, entry.gateway)
			}
			if !slices.Equal(got, model[name]) || names != len(model) || s.names() != names {
				t.Fatalf("seed %d: gateways %v, want %v; %d names, counted %d, want %d", seed, got, model[name], s.names(), names, len(model))
			}
		}
	}
}
