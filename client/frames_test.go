package client

import (
	"context"
	"reflect"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testframes"
)

func TestServerFrames(t *testing.T) {
	testframes.Each(t, func(t *testing.T, f testframes.Frame) {
		var got, want []any
		seen := []string{"open"}
		switch kind := f.Text("type"); {
		case kind == "":
			want = append(want, Message{Data: []byte(f.Raw("data")), User: f.Text("user"), Group: f.Text("group"), ID: f.Text("id"),
				Event: f.Text("event"), From: f.Text("from"), Retained: f.Raw("retained") == "true",
				StoreSeq: uint64(f.Int("store_seq")), Time: int64(f.Int("time")), Replaced: f.Raw("replaced") == "true", Edited: int64(f.Int("edited"))})
		case kind == "deleted":
			want = append(want, Deletion{User: f.Text("user"), Group: f.Text("group"), ID: f.Text("id"), StoreSeq: uint64(f.Int("store_seq")),
				Time: int64(f.Int("time")), All: f.Raw("all") == "true", Upto: int64(f.Int("upto"))})
		case kind == "gap" && f.Text("group") == "":
			want = append(want, Gap{Reason: f.Text("reason"), Count: f.Int("count")})
		case kind == "gap" && f.Text("reason") == "replay":
			want = append(want, Gap{Reason: "replay", Groups: []string{f.Text("group")}})
		case f.Name == "join":
			seen = append(seen, "ann true news")
		case f.Name == "leave":
			seen = append(seen, "ann false news")
		}
		want = append(want, Message{Data: []byte("0")})
		o := Options{
			OnMessage: func(_ context.Context, m Message) error {
				got = append(got, m)
				return nil
			},
			OnDelete: func(_ context.Context, d Deletion) error {
				got = append(got, d)
				return nil
			},
			OnGap: func(_ context.Context, g Gap) error {
				got = append(got, g)
				return nil
			},
		}
		inWorld(t, o, func(w *world) {
			if f.Text("type") != "hello" {
				w.line().hello("")
			}
			w.line().say(f.JSON, `{"seq":2,"data":0}`)
			w.saw(seen...)
			if !reflect.DeepEqual(got, want) {
				w.t.Errorf("the handlers got %+v, want %+v", got, want)
			}
		})
	})
}
