package table

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestBucketsAddUpOverNodes(t *testing.T) {
	v := Merge([]*pushdapi.Top{
		{By: "out", Matched: new(int64(2)), Buckets: []pushdapi.Bucket{{Key: "a", Out: 3}, {Key: "b", Out: 2, WaitSeconds: 4}}},
		{By: "out", Matched: new(int64(1)), Buckets: []pushdapi.Bucket{{Key: "b", Out: 2, WaitSeconds: 1}}},
	}, 1)
	if *v.Matched != 3 || len(v.Buckets) != 1 || v.Buckets[0] != (pushdapi.Bucket{Key: "b", Out: 4, WaitSeconds: 4}) {
		t.Errorf("%+v", v)
	}
	row := ClosedRow{ClosedRow: pushdapi.ClosedRow{Reason: "slow", Groups: []string{"news"}, Labels: pushdapi.Labels{Protocol: "ws"}}}
	if b := GroupClosed([]ClosedRow{{}, row, row}, "group", 9); len(b) != 2 || b[0].Reasons["slow"] != 2 || b[1].Key == "news" {
		t.Errorf("%+v", b)
	}
}
