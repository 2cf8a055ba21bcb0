package diagnose

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
)

func TestBundleHasReadableRecordsWithoutSecrets(t *testing.T) {
	now := time.Now()
	at := now.UnixMilli()
	enc := record.NewEncoder(&record.Schema{Format: 1, Node: "gw-1", EveryMS: 1000, Fields: []record.Field{{Name: "conns", Kind: record.Gauge}}})
	stream, err := enc.Header(nil)
	if err != nil {
		t.Fatal(err)
	}
	stream = enc.Record(stream, &record.Record{At: at, V: []int64{42}})
	stream = enc.Mark(stream, &record.Mark{At: at, Kind: record.MarkEvent, Text: "posts to https://ann:hunter2@example.com/hook"})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(stream) }))
	defer node.Close()

	var file bytes.Buffer
	a := newArchive(&file, now)
	a.addRecords(t.Context(), "nodes/gw-1.", pushdapi.New(node.Listener.Addr().String(), pushdapi.Options{Timeout: time.Minute}), "1s", time.Minute)
	err = a.close()
	if err != nil || len(a.missing) > 0 {
		t.Fatal(err, a.missing)
	}
	plain, _ := gzip.NewReader(&file)
	files := tar.NewReader(plain)
	head, err := files.Next()
	if err != nil || path.Dir(head.Name) != "pushfleet-bundle/nodes/gw-1.recorder" {
		t.Fatal(head, err)
	}
	content, _ := io.ReadAll(files)
	conns, mark := int64(0), ""
	err = record.Scan(fstest.MapFS{path.Base(head.Name): {Data: content}}, record.Query{Ring: "1s", From: at - 1, To: at + 1}, func(it record.Item) error {
		if it.Mark != nil {
			mark = it.Mark.Text
		} else {
			conns = it.Record.V[0]
		}
		return nil
	})
	if err != nil || conns != 42 || !strings.Contains(mark, "example.com/hook") || strings.Contains(mark, "hunter2") {
		t.Errorf("%d connections, mark %q, %v", conns, mark, err)
	}
}
