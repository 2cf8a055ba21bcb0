package drive

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestReceiptsCountAMessageInTheSecondOfItsPublish(t *testing.T) {
	var r receipts
	begin := time.Now()
	r.start(begin)
	read := func(frame string, ms time.Duration) { r.read(0, []byte(frame), begin.Add(ms*time.Millisecond)) }
	message := func(ms int64) string {
		return `{"seq":1,"user":"a","data":` + string(appendStamped(nil, []byte(`1`), receiptKey, ms)) + "}"
	}
	read(message(900), 1900)
	read(message(900), 1901)
	read(message(1000), 9000)
	read(message(99_000), 2000) // of an earlier run
	read(`{"seq":2,"type":"join","group":"g","user":"b"}`, 2500)
	read(`{"type":"gap","count":5}`, 2500)
	r.expect(time.Second, 3)
	want := []Receipt{{Received: 2, Timely: 1, AgeMicros: 2_001_000}, {Received: 1, AgeMicros: 8e6, Production: 3}, {Received: 2, Timely: 2}}
	if !slices.Equal(r.all.Seconds, want) {
		t.Errorf("got %v, want %v", r.all.Seconds, want)
	}
}

func TestReturningClientResumesItsGroups(t *testing.T) {
	var r receipts
	f := func(returning bool, want string) {
		t.Helper()
		if got := strings.ReplaceAll(r.subscribe(7, []string{"a", "b"}, returning), "%40", "@"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(false, "&subscribe=a@&subscribe=b@")
	r.read(7, []byte(`{"type":"position","group":"a","gpos":"01"}`), time.Time{})
	r.read(7, []byte(`{"seq":1,"gpos":"02","group":"b","data":{"gpos":"ff"}}`), time.Time{})
	f(true, "&subscribe=a@01&subscribe=b@02")
	f(false, "&subscribe=a@&subscribe=b@")
}
