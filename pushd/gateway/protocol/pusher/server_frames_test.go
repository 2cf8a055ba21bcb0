package pusher

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testframes"
)

func TestServerFrames(t *testing.T) {
	testframes.Each(t, func(t *testing.T, f testframes.Frame) {
		if f.Tail() == nil {
			return
		}
		tail, to := (&Dialect{Apps: new(Apps)}).Translate(nil, f.Tail())
		if to != cmp.Or(f.Text("group"), f.Text("user")) {
			t.Errorf("the target is %q", to)
		}
		var event struct{ Event, Data string }
		err := json.Unmarshal(append([]byte("{"), tail...), &event)
		if change, _, _ := strings.Cut(f.Name, "-"); change == "deleted" || change == "replaced" {
			var data struct{ ID string }
			if err != nil || event.Event != "pushfleet:"+change || json.Unmarshal([]byte(event.Data), &data) != nil || data.ID != f.Text("id") {
				t.Errorf("the event is {%s: %v", tail, err)
			}
			return
		}
		if f.Text("type") != "" {
			return
		}
		if err != nil || event.Data != cmp.Or(f.Text("data"), f.Raw("data")) {
			t.Errorf("the event is {%s: %v", tail, err)
		}
	})
}
