package rooms

import (
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Fields of a seat in a record for a successor process. The group comes first.
const (
	fieldGroup = iota + 1
	fieldMember
	fieldInfo
	fieldUser
	fieldPublish
	fieldList // state, last, epoch, stamp
)

// HandOver encodes the seats of a connection.
func (s *Set) HandOver(slot uint32) (e handover.Enc) {
	for _, st := range s.seats[slot] {
		e.Text(fieldGroup, st.group)
		e.Text(fieldMember, st.pass.Member)
		e.Text(fieldInfo, st.pass.Info)
		e.Text(fieldUser, st.pass.User)
		if st.pass.Publish {
			e.Uint(fieldPublish, 1)
		}
		if st.listens {
			e.List(fieldList, uint64(st.state), uint64(st.last), uint64(st.epoch), uint64(st.stamp))
		}
	}
	return e
}

// TakeOver reads a record of HandOver. A list that was partly sent starts afresh.
func (s *Set) TakeOver(slot uint32, record []byte) error {
	st := &seat{}
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case fieldGroup:
			st = s.take(slot, f.Text())
		case fieldMember:
			st.pass.Member = f.Text()
		case fieldInfo:
			st.pass.Info = f.Text()
		case fieldUser:
			st.pass.User = f.Text()
		case fieldPublish:
			st.pass.Publish = true
		case fieldList:
			var v [4]uint64
			copy(v[:], f.List(nil))
			st.last, st.epoch, st.stamp = Last(v[1]), int64(v[2]), int64(v[3])
			s.listen(st)
			if listState(v[0]) != listDone {
				s.await(st, min(listState(v[0]), listAgain))
			}
			s.checked = ^uint64(0) // the list may have changed since the last Tick
		default:
			f.Skip()
		}
	}
	return f.Err
}
