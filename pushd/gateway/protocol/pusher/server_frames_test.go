package pusher

import (
	"cmp"
	"encoding/json"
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
		if f.Text("type") != "" {
			return
		}
		var event struct{ Data string }
		err := json.Unmarshal(append([]byte("{"), tail...), &event)
		if err != nil || event.Data != cmp.Or(f.Text("data"), f.Raw("data")) {
			t.Errorf("the event is {%s: %v", tail, err)
		}
	})
}
