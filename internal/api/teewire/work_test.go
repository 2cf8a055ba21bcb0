package teewire

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestOptionalFields(t *testing.T) {
	work := Work{Seconds: 2, Tokens: 7, TokenKey: "P-256"}
	open := Open{Conn: 1, Users: []string{"ann"}, Groups: []string{"a", "b"}, GroupSizes: []uint32{1, 5000}, TLS: TLSUsed | TLSResumed, AllPositions: true}
	open.Unbind("a")
	open.Bind("c")
	arrival := Arrival{Messages: 40, Batch: true}
	var b Batch
	b.Head(&Head{Version: Version, Work: work, Knobs: "knobs"})
	b.Open(&open)
	b.Publish(&Message{User: []byte("ann"), Data: []byte("1"), Arrival: arrival})
	b.Count(&Count{Work: work})
	r := NewReader(NewStream(strings.NewReader(Magic + string(b.Seal()))))
	for range b.Records() {
		if _, _, err := r.Next(); err != nil {
			t.Fatal(err)
		}
	}
	if r.Head.Work != work || r.Head.Knobs != "knobs" || r.Count.Work != work || r.Publish.Arrival != arrival {
		t.Errorf("read %+v, %+v and %+v", r.Head, r.Count.Work, r.Publish)
	}
	if !reflect.DeepEqual(r.Open, open) || !slices.Equal(open.GroupSizes, []uint32{5000, 0}) {
		t.Errorf("read %+v, want %+v", r.Open, open)
	}
}
