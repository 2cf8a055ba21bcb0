package message

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testframes"
)

func TestServerFrames(t *testing.T) {
	testframes.Each(t, func(t *testing.T, f testframes.Frame) {
		tail := f.Tail()
		if tail == nil {
			return
		}
		got, err := ReadFrame(tail)
		if err != nil || got.Type != f.Text("type") || got.Group != f.Text("group") || got.From != f.Text("from") || string(got.Data) != f.Raw("data") {
			t.Errorf("ReadFrame returns %+v, %v", got, err)
		}
		if Typed(tail) != (got.Type != "" && got.Type != "chunk") || string(ExceptOf(tail)) != f.Text("except") {
			t.Errorf("Typed returns %v, and ExceptOf %q", Typed(tail), ExceptOf(tail))
		}
		if got.Type != "" || got.Retained || f.Text("gpos") != "" || f.Raw("time") != "" {
			return // AppendTail has not written it
		}
		var m Message
		err = ParseTail(tail, &m)
		if err != nil || string(m.ID.Val) != f.Text("id") || string(m.Data) != f.Raw("data") {
			t.Errorf("ParseTail returns %+v, %v", m, err)
		}
	})
}
