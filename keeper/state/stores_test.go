package state

import (
	"reflect"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestRecordOfTheStoresOutlastsItsDocument(t *testing.T) {
	s := New()
	apply := func(c Command, at keeperapi.Time) {
		t.Helper()
		c.At = at
		text, err := Encode(c)
		if r := s.Check(text); err != nil || r.Error != nil {
			t.Fatal(err, r.Error)
		}
		s.Apply(0, text)
	}
	record := &keeperapi.Stores{ID: "id", Revision: 3, Shards: []keeperapi.Store{{Generation: 2, Copies: 1, Replicas: []keeperapi.Replica{{Node: "a", Dir: "d"}}}}}
	apply(RecordStores(record), 1)
	if written, _ := s.Versions(); written != VersionBase || len(s.Documents()) != 0 {
		t.Errorf("the record needs version %d, and adds the items %v", written, s.Documents())
	}
	apply(Command{Op: OpDocument, Body: keeperapi.Document{ID: "doc-other", Item: "settings"}}, 2*uploadGraceMS)
	snapshot, err := s.Snapshot()()
	if err != nil {
		t.Fatal(err)
	}
	restored := New()
	if err := restored.Restore(snapshot); err != nil || len(restored.documents) != 1 || !reflect.DeepEqual(restored.Stores(), record) {
		t.Errorf("after a snapshot: %+v with %d documents, %v", restored.Stores(), len(restored.documents), err)
	}
	backup, err := s.Backup()
	if err != nil {
		t.Fatal(err)
	}
	if old, no := unpack(&backup); no != nil || old.Stores() != nil {
		t.Errorf("a backup has the record: %v", no)
	}
}
