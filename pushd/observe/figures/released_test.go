package figures

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
)

func TestEveryCounterIsInTheCatalogue(t *testing.T) {
	catalogue := slices.Concat(node(), appendix())
	for _, counter := range totals() {
		same := slices.DeleteFunc(slices.Clone(catalogue), func(f Figure) bool { return f.Field != counter.Field || f.Metric != counter.Metric })
		if len(same) != 1 {
			t.Errorf("the catalogue has the counter %s %s %d times", counter.Name, counter.Metric, len(same))
		}
	}
}

// TestReleasedNamesStay holds names that people have in searches and guards.
func TestReleasedNamesStay(t *testing.T) {
	taker := New(Config{Node: func(context.Context, *Sample) {}})
	t.Cleanup(taker.Close)
	fields := taker.Fields()
	var released []record.Field
	if err := record.Scan(os.DirFS("../../../internal/diagnosis/record/testdata/d0b9e33"), record.Query{Ring: "1s", To: 1 << 60}, func(it record.Item) error {
		if it.Schema != nil {
			released = it.Schema.Fields
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, was := range released {
		i := slices.IndexFunc(fields, func(f record.Field) bool { return f.Name == was.Name })
		switch {
		case len(was.Name) > 9 && was.Name[:9] == "recorder.": // its own
		case i < 0:
			t.Errorf("%s is not recorded any more", was.Name)
		case fields[i].Kind != was.Kind || fields[i].Unit != was.Unit:
			t.Errorf("%s is a %s in %q, was a %s in %q", was.Name, fields[i].Kind, fields[i].Unit, was.Kind, was.Unit)
		}
	}
	for name := range new(pushdapi.Stats).ByName() {
		if _, ok := taker.Now(t.Context(), false).Figures[name]; !ok {
			t.Errorf("guards cannot ask for %s any more", name)
		}
	}
	for _, name := range []string{"gc", "gc.10s", "sched.p99", "sched.p99.10s", "wait.p50.10s", "wait.p99.10s", "wait.p999.10s"} {
		if _, ok := taker.Last().Figures[name]; !ok {
			t.Errorf("guards cannot ask for %s any more", name)
		}
	}
}
