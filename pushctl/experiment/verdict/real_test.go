package verdict

import (
	"encoding/csv"
	"os"
	"slices"
	"strconv"
	"testing"
)

// measured reads what two alike nodes did on a busy machine.
func measured(t *testing.T) (production, shadow []Point) {
	t.Helper()
	f, err := os.Open("testdata/busy.csv")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r := csv.NewReader(f)
	r.Comment = '#'
	rows, err := r.ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for i, row := range rows {
		var v [4]float64
		for k := range v {
			if v[k], err = strconv.ParseFloat(row[k], 64); err != nil {
				t.Fatal(err)
			}
		}
		at := float64(i)
		production = append(production, Point{At: at, Num: v[0], Den: v[1]})
		shadow = append(shadow, Point{At: at, Num: v[2], Den: v[3]})
	}
	return production, shadow
}

// The series are five minutes of two identical nodes, with a regression of the given size added.
func TestMeasuredNoise(t *testing.T) {
	control, shadow := measured(t)
	f := func(method Method, runs int, by float64, least, most int) {
		t.Helper()
		found := 0
		for seed := range uint64(runs) {
			s := Series{Metric: Metrics()[0], Control: control, Shadow: slices.Clone(shadow)}
			arms := Schedule(len(shadow)/DefaultWindow+1, seed)
			for i := range s.Shadow {
				if method != Alternating || arms[i/DefaultWindow] == Treatment {
					s.Shadow[i].Num *= 1 + by
				}
			}
			if method == Alternating {
				s.Control = s.Shadow
			}
			_, _, alarm := watchUntil(Input{Method: method, Series: []Series{s}, Pairs: pairsOf(method, arms)}, failed)
			if alarm {
				found++
			}
		}
		t.Logf("%s: %g %% found in %d of %d", method, 100*by, found, runs)
		if found < least || found > most {
			t.Fail()
		}
	}
	f(Alternating, 300, 0, 0, 3)
	f(Alternating, 300, 0.2, 297, 300)
	f(SideBySide, 1, 0, 0, 0)
	f(SideBySide, 1, 0.2, 1, 1)
}
