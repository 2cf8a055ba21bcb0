package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A power failure has left a record half overwritten. Without the journal, the server would cut the
// block off there.
func TestInterruptedWipeIsFinishedAtTheStart(t *testing.T) {
	store := &Store{Dir: t.TempDir(), Max: 1 << 30}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func() (*Engine, jetstream.JetStream) {
		e, err := Open(Config{Node: "n", Store: store, Log: slog.New(slog.DiscardHandler)})
		must(err)
		t.Cleanup(func() { _ = e.Close(context.Background()) })
		c, err := e.Local()
		must(err)
		js, err := jetstream.New(c)
		must(err)
		return e, js
	}
	e, js := open()
	s, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}})
	must(err)
	for _, subject := range []string{"s.before", "s.SECRET", "s.after"} {
		_, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: subject, Header: nats.Header{"Name": {subject}}, Data: []byte(subject)})
		must(err)
	}
	must(s.Purge(t.Context(), jetstream.WithPurgeSubject("s.SECRET")))
	must(e.Close(t.Context()))

	root := filepath.Join(store.Dir, dirAlone)
	path := filepath.Join(streamsDir(root), "S", "msgs", "1.blk")
	block, err := os.ReadFile(path)
	must(err)
	at := bytes.Index(block, []byte("s.SECRET")) - recordHead
	j := wipeJournal{Records: []wipeRecord{{at, binary.LittleEndian.Uint32(block[at:]), 2}}}
	j.Block, _ = filepath.Rel(root, path)
	text, _ := json.Marshal(j)
	clear(block[at+recordHead:][:4])
	must(os.WriteFile(path, block, 0o600))
	must(os.WriteFile(filepath.Join(root, journalFile), text, 0o600))
	must(os.Remove(filepath.Join(filepath.Dir(path), indexFile)))

	e, js = open()
	s, err = js.Stream(t.Context(), "S")
	must(err)
	block, err = os.ReadFile(path)
	must(err)
	if n := s.CachedInfo().State.Msgs; n != 2 || e.Damage() != nil || bytes.Contains(block, []byte("CRET")) {
		t.Errorf("%d messages, damage %v, block %q", n, e.Damage(), block)
	}
	if m, err := s.GetMsg(t.Context(), 3); err != nil || string(m.Data) != "s.after" {
		t.Errorf("the next message: %v, %v", m, err)
	}
}
