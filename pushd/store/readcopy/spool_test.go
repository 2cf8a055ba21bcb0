package readcopy

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

func (b *batch) encode() []byte {
	var file bytes.Buffer
	if err := b.writeSegment(&file); err != nil {
		panic(err)
	}
	return file.Bytes()
}

func TestTheTailKeepsItsBodiesOffTheHeap(t *testing.T) {
	const messages = 300
	for name, dir := range map[string]string{"disk": t.TempDir(), "no disk": filepath.Join(t.TempDir(), "gone")} {
		c := New(nil, nil, Config{Dir: filepath.Join(dir, "copy")}, nil)
		c.tail.setActive(true)
		inMemory, earlier := newBatch(0), batch{}
		for seq := uint64(1); seq <= messages; seq++ {
			subject := fmt.Sprintf("push.u.%d", seq%7)
			m := &store.Message{Seq: seq, To: []byte("u"), Data: bytes.Repeat([]byte{byte(seq)}, 50*int(seq))}
			c.Add(seq-1, subject, m, time.Unix(1, 0))
			inMemory.add(subject, m, time.Unix(1, 0))
			if seq == messages/3 {
				earlier, _ = c.tail.head(0)
			}
		}
		head, _ := c.tail.head(0)
		if onHeap := len(head.bodies.recent); (onHeap < spillBytes) != (name == "disk") {
			t.Errorf("%s: %d bytes are on the heap", name, onHeap)
		}
		joined, err := newBatch(0).join(&head)
		if want := inMemory.encode(); err != nil || !bytes.Equal(head.encode(), want) || !bytes.Equal(joined.encode(), want) {
			t.Errorf("%s: the segment differs from that of a batch in memory: %v", name, err)
		}
		read := func(b *batch) []store.Message {
			result, err := (&contents{first: 1}).read(&request{Query: Query{Subject: "push.u.3", Count: messages, Bytes: 1 << 30}}, b)
			if err != nil || len(result.Messages) == 0 {
				t.Fatalf("%s: read %d messages: %v", name, len(result.Messages), err)
			}
			return result.Messages
		}
		want, old := read(inMemory), read(&earlier)
		if !reflect.DeepEqual(read(&head), want) || !reflect.DeepEqual(old, want[:len(old)]) {
			t.Errorf("%s: the messages differ from those of a batch in memory", name)
		}
	}
}

func TestAnErasureClosesTheFilesOfDroppedBatchesToo(t *testing.T) {
	c := New(nil, nil, Config{Dir: filepath.Join(t.TempDir(), "copy")}, nil)
	c.tail.setActive(true)
	var files []*os.File
	for _, seq := range []uint64{1, 5} { // the second does not continue the first, and replaces its batch
		c.Add(seq-1, "push.u.x", &store.Message{Seq: seq, To: []byte("x"), Data: make([]byte, spillBytes)}, time.Unix(1, 0))
		files = append(files, c.tail.open.bodies.file)
	}
	if err := c.Erase(t.Context(), 1, 5, func(uint64, []byte, []byte) bool { return true }); err != nil {
		t.Fatal(err)
	}
	for i, file := range files {
		if _, err := file.Stat(); !errors.Is(err, os.ErrClosed) {
			t.Errorf("file %d is not closed: %v", i, err)
		}
	}
}
