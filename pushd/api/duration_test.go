package api

import (
	"encoding/json"
	"strconv"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/message"
)

func TestDurationsOfTheAPI(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{"1d": day, "2 min": 2 * time.Minute, "1.000s": time.Second, "1.500h": 90 * time.Minute, "0": 0} {
		inQuery, err := duration(text, barMax)
		if err != nil || inQuery != want {
			t.Errorf("%s in a query: got %v and %v, want %v", text, inQuery, err, want)
		}
		var inBody pushdapi.Duration
		err = json.Unmarshal([]byte(strconv.Quote(text)), &inBody)
		if err != nil || time.Duration(inBody) != want {
			t.Errorf("%s in a body: got %v and %v, want %v", text, inBody, err, want)
		}
		var m message.Message
		err = message.Parse([]byte(`{"user":"u","data":1,"ttl":"`+text+`"}`), &m)
		if err != nil || m.TTL != want {
			t.Errorf("%s in a message: got %v and %v, want %v", text, m.TTL, err, want)
		}
	}
	for _, text := range []string{"3651d", "-1d", "5%"} {
		if _, err := duration(text, barMax); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}
