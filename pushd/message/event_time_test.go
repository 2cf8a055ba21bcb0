package message

import (
	"testing"
	"time"
)

func TestEventTime(t *testing.T) {
	want := time.Date(2027, 1, 5, 9, 0, 0, 250e6, time.UTC)
	for value, valid := range map[string]bool{`"2027-01-05T10:00:00.25+01:00"`: true, `1799139600250`: true, `"yesterday"`: false, `true`: false, `1e999`: false} {
		var m Message
		if err := Parse([]byte(`{"data":1,"event_time":`+value+`}`), &m); (err == nil) != valid || valid && !m.EventTime.Equal(want) {
			t.Errorf("%s: got %v, %v", value, m.EventTime, err)
		}
	}
}
