package figures

import (
	"context"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

func TestGuardsKnowTheDimensionOfEveryMetric(t *testing.T) {
	taker := New(Config{Proc: "testdata/proc", Blocks: "testdata/block", Node: func(context.Context, *Sample) {}})
	defer taker.Close()
	checked := 0
	for _, f := range taker.catalogue {
		if f.Kind == record.Counter || f.Get == nil {
			continue
		}
		for name := range strings.FieldsSeq(f.Name) {
			want := f.Dimension()
			switch { // Metrics that are not recorded may have no unit.
			case strings.HasPrefix(name, "bytes_out."):
				want = quantity.ByteRate
			case strings.Contains(f.Metric, "_rate{") || strings.Contains(name, ".rejected."):
				want = quantity.Rate
			case strings.HasSuffix(f.Metric, "_bytes"):
				want = quantity.Size
			case strings.Contains(name, ".failing.") || strings.Contains(" cpu.10s gc gc.10s standstill.10s unserved ", " "+name+" "),
				strings.HasPrefix(name, "untimely."), strings.HasPrefix(name, "lost."):
				want = quantity.Percent
			}
			checked++
			if got := pushdapi.FigureDimension(name); got != want {
				t.Errorf("%s is %s, but pushdapi.FigureDimension says %s", name, want, got)
			}
		}
	}
	if checked == 0 {
		t.Error("the catalogue has no metrics for guards")
	}
}
