package table

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
)

// rowWithValue returns a row in which only the field that a column reads is set.
func rowWithValue(t *testing.T, c *column.Column, value float64) *column.Row {
	for i := range reflect.TypeFor[column.Row]().NumField() {
		row := &column.Row{}
		field := reflect.ValueOf(row).Elem().Field(i)
		for _, v := range []any{value, pushdapi.Estimate{State: "known", Seconds: value}} {
			if v := reflect.ValueOf(v); v.CanConvert(field.Type()) {
				field.Set(v.Convert(field.Type()))
			}
		}
		if c.Rank(row) > 0 {
			return row
		}
	}
	t.Fatalf("no field of a row ranks it by %s", c.Name)
	return nil
}

func TestEveryColumnReachesTheTableOfGroups(t *testing.T) {
	for _, name := range column.Sortable() {
		c := column.Find(column.BucketOrder(name))
		sums := pushdapi.Buckets{}
		sums.Add("key", new(rowWithValue(t, c, 7).Bucket()))
		sum := *sums["key"]
		if c.RankBucket(&sum) == 0 {
			t.Errorf("%s is missing from ConnRow.Bucket or Buckets.Add", c.Name)
		}
		render := func(b pushdapi.Bucket) string {
			return strings.Join(TopBuckets(&TopView{By: c.Name, Buckets: []pushdapi.Bucket{b}}, "app", false, Style{}), "\n")
		}
		idle := pushdapi.Bucket{Key: "key", Connections: 1, Late: sum.Late}
		if got := render(sum); !strings.Contains(got, c.Head) || got == render(idle) {
			t.Errorf("TopBuckets does not show %s:\n%s", c.Name, got)
		}
	}
}
