package deletion

import (
	"bytes"
	"fmt"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Identity is what all versions of a message to one user or group have in common. A restore does not change it.
type Identity struct {
	ID   string
	Time int64 // of the first version
}

// IdentityOf returns the identity of a message or an edit, and the position of its first version.
func IdentityOf(m *store.Message) (_ Identity, place uint64) {
	f := FieldsOf(m.Data)
	if f.Replaced {
		return Identity{string(f.ID), f.Time}, f.Place
	}
	return Identity{string(f.ID), m.Time}, m.Seq
}

// EditTail returns the data of an edit, given the tail of an ordinary message or of an edit, and the time and position of
// the first version.
func EditTail(tail []byte, time int64, place uint64) []byte {
	head, data, _ := bytes.Cut(tail, []byte(`,"data":`))
	head, _, _ = bytes.Cut(head, []byte(`,"replaced":true,`))
	return fmt.Appendf(nil, `%s,"replaced":true,"time":%d,"store_seq":%d,"data":%s`, head, time, place, data)
}

// FrameOf returns the frame for the deletion of one message, without its Upto.
func FrameOf(m *store.Message) store.Deleted {
	frame := store.DeletedOf(m.Group, string(m.To))
	frame.ID = string(FieldsOf(m.Data).ID)
	if frame.ID == "" {
		frame.StoreSeq, frame.Time = m.Seq, m.Time
	}
	return frame
}
