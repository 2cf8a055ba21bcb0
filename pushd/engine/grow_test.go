package engine_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

func TestRunsAloneUntilGrowthBegins(t *testing.T) {
	s := &engine.Store{Format: natsformat.Format{}, Node: "n1", Dir: t.TempDir()}
	f := func(err error, asOnlyHost, withOthers bool) {
		t.Helper()
		if err != nil || s.RunsAlone(true) != asOnlyHost || s.RunsAlone(false) != withOthers {
			t.Errorf("alone as the only host: %v, with others: %v; %v", s.RunsAlone(true), s.RunsAlone(false), err)
		}
	}
	f(nil, true, false) // a host with an empty disk must not start a second store
	_, err := s.Created()
	f(err, true, true)
	f(s.BeginGrowth(), false, false)
}
