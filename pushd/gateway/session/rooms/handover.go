package rooms

import "github.com/pushfleet/pushfleet/pushd/memory/handover"

// seatsRecord is handover.Conn.Seats.
//
//handover:record
type seatsRecord struct {
	seats []seatRecord `handover:"inline"`
}

// seatRecord is a seat for a successor process.
//
//handover:record
type seatRecord struct {
	group   string         `handover:"1"`
	member  string         `handover:"2"`
	info    string         `handover:"3"`
	user    string         `handover:"4"`
	publish bool           `handover:"5"`
	listing *listingRecord `handover:"6"` // nil unless the seat listens
	issued  int64          `handover:"7"`
	key     uint64         `handover:"8"`
}

//handover:list
type listingRecord struct {
	state        listState
	last         Last
	epoch, stamp int64
}

// HandOver encodes the seats of a connection.
func (s *Set) HandOver(slot uint32) (e handover.Enc) {
	for _, st := range s.seats[slot] {
		saved := seatRecord{group: st.group, member: st.pass.Member, info: st.pass.Info, user: st.pass.User, publish: st.pass.Publish,
			issued: st.pass.Issued, key: st.pass.Key}
		if st.listens {
			saved.listing = &listingRecord{state: st.state, last: st.last, epoch: st.epoch, stamp: st.stamp}
		}
		saved.Append(&e)
	}
	return e
}

// TakeOver reads a record of HandOver. A list that was partly sent starts afresh.
func (s *Set) TakeOver(slot uint32, record []byte) error {
	var all seatsRecord
	err := all.Decode(record)
	for _, saved := range all.seats {
		st := s.take(slot, saved.group)
		st.pass.Member = saved.member
		st.pass.Info = saved.info
		st.pass.User = saved.user
		st.pass.Publish = saved.publish
		st.pass.Issued = saved.issued
		st.pass.Key = saved.key
		if saved.listing != nil {
			s.restoreListing(st, saved.listing)
		}
	}
	return err
}

func (s *Set) restoreListing(st *seat, saved *listingRecord) {
	st.last = saved.last
	st.epoch = saved.epoch
	st.stamp = saved.stamp
	s.listen(st)
	if saved.state != listDone {
		s.await(st, min(saved.state, listAgain))
	}
	s.checked = ^uint64(0) // the list may have changed since the last Tick
}
