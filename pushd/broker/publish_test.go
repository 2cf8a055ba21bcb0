package broker_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/message"
)

func parse(t testing.TB, text string) *message.Message {
	t.Helper()
	m := new(message.Message)
	if err := message.Parse([]byte(text), m); err != nil {
		t.Error(err)
	}
	return m
}

func openStream(t testing.TB, r *brokertest.Rig) *broker.Stream {
	t.Helper()
	s, err := r.OpenStream(broker.Caller{}, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// An API needs neither HTTP nor a JSON request to publish.
func TestPublishWithoutHTTP(t *testing.T) {
	r := brokertest.New(t)
	to := func(user, id, data string) *message.Message {
		t.Helper()
		m := &message.Message{User: message.NewText(user), ID: message.NewText(id)}
		if err := cmp.Or(m.SetData([]byte(data)), r.Check(m, false), r.Admit(m)); err != nil {
			t.Fatal(err)
		}
		return m
	}
	c, err := r.Publish(t.Context(), broker.Options{Wait: time.Minute}, to("bob", `a"b`, "[1,\n2]"), to("bob", `a"b`, "3"), to("eve", "", "4"), to("bob", "", "5"))
	if err != nil || c.Delivered != 2 || c.Absent != 1 || c.Dropped[push.DropDuplicate] != 1 || c.Pending != 0 {
		t.Errorf("%+v, %v", c, err)
	}
	if got, want := r.FakeLoops.Seen(), []string{`0.1.1 "id":"a\"b","user":"bob","data":[1, 2]}`, `0.1.1 "user":"bob","data":5}`}; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	for _, data := range []string{"", "1 2", "{", "\"\xff\""} {
		if new(message.Message).SetData([]byte(data)) == nil {
			t.Errorf("SetData accepts %q", data)
		}
	}
	refused := func(want error) {
		t.Helper()
		if _, err := r.Publish(t.Context(), broker.Options{}, to("bob", "", "1")); err != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	r.Memory = 0
	refused(broker.ErrNoMemory)
	if err := r.Hold(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.Leave()
	refused(broker.ErrMoved)
	r.Drain()
	refused(broker.ErrDraining)
}
