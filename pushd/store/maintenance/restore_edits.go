package maintenance

import (
	"cmp"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// An edit names the position of its message's first version, which is not in a backup. A restore gives all messages new
// positions, so it writes a blank in the place of each such version, and has the edit name that blank.

type receiver struct {
	kind storebackup.Kind
	name string
}

// place is where a first version was. The time decides its order, because the backup and the store can be from different restores.
type place struct {
	receiver
	time int64 // ms since 1970
	seq  uint64
}

func (p place) compare(other place) int {
	return cmp.Or(cmp.Compare(p.time, other.time), cmp.Compare(p.seq, other.seq))
}

// placeOf returns the place of a record, or of its first version if it is an edit.
func placeOf(rec *storebackup.Record) (_ place, isEdit bool) {
	to := receiver{rec.Kind, rec.Name}
	if store.KindOf(rec.Data) != store.KindEdit {
		return place{to, rec.Time / 1e6, rec.Seq}, false
	}
	f := deletion.FieldsOf(rec.Data)
	return place{to, f.Time, f.Place}, true
}

// places assigns the new positions in one attempt of a restore.
type places struct {
	waiting  map[receiver][]place // ascending
	assigned map[place]uint64
}

func newPlaces(all []place) *places {
	slices.SortFunc(all, place.compare)
	p := &places{waiting: map[receiver][]place{}, assigned: map[place]uint64{}}
	for _, one := range all {
		p.waiting[one.receiver] = append(p.waiting[one.receiver], one)
	}
	return p
}

// assignBefore calls blank for each place that must precede a record. blank returns the position that it has written.
func (p *places) assignBefore(rec *storebackup.Record, blank func() (uint64, error)) error {
	own, _ := placeOf(rec)
	for _, next := range p.waiting[own.receiver] {
		if next.compare(own) > 0 {
			break
		}
		seq, err := blank()
		if err != nil {
			return err
		}
		p.assigned[next], p.waiting[own.receiver] = seq, p.waiting[own.receiver][1:]
	}
	return nil
}

// dataOf returns the data of a record for its new position.
func (p *places) dataOf(rec *storebackup.Record) []byte {
	if first, isEdit := placeOf(rec); isEdit {
		return deletion.EditTail(rec.Data, first.time, p.assigned[first])
	}
	return rec.Data
}
