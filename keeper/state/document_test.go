package state

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

const itemKnob = "config.deny"

func withItem(t *testing.T) *State {
	s := New()
	schema := keeperapi.Schema{{Name: itemKnob, Type: "enum", Default: "none", Values: []string{"none", "DOCUMENT,…"}}}
	must(t, s, Command{Op: OpJoin, At: start, Body: joinOf("gw-1", nil, schema, leaseMax)})
	return s
}

func upload(at keeperapi.Time, id string, content []byte) Command {
	return Command{Op: OpDocument, At: at, Body: keeperapi.Document{ID: id, Item: "deny", Content: content}}
}

func setItem(scope keeperapi.Scope, id string) Command {
	return Command{Op: OpTxn, At: start, Body: keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: itemKnob, Scope: scope, Value: id, List: true}}}}
}

func TestDocumentsAreKeptWhileNeeded(t *testing.T) {
	s := withItem(t)
	for i := range 15 {
		id, scope := fmt.Sprint("doc-", i), keeperapi.Fleet
		if i == 0 {
			scope = "zone=a"
		}
		must(t, s, upload(start, id, nil))
		must(t, s, setItem(scope, id))
	}
	must(t, s, upload(start, "doc-refused", nil))
	must(t, s, upload(start+uploadGraceMS, "doc-new", nil))
	again := New()
	if err := again.Restore([]byte(snapshot(t, s))); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]bool{"doc-0": true, "doc-4": false, "doc-5": true, "doc-14": true, "doc-refused": false, "doc-new": true} {
		if _, ok := again.Document(id); ok != want {
			t.Errorf("%s is kept: %t", id, ok)
		}
	}
	for _, c := range []Command{setItem(keeperapi.Fleet, "doc-4"), upload(start, "doc-5", []byte("other")), upload(start, "../5", nil),
		upload(start, "doc-big", make([]byte, keeperapi.DocumentBytesMax+1))} {
		if r := apply(t, s, c); r.Error == nil {
			t.Errorf("%.80v was accepted", c.Body)
		}
	}
	for i := len(s.Documents()); i <= keeperapi.DocumentsMax; i++ {
		if r := apply(t, s, upload(start+uploadGraceMS, fmt.Sprint("doc-more", i), nil)); (r.Error != nil) != (i == keeperapi.DocumentsMax) {
			t.Fatalf("document %d: %v", i+1, r.Error)
		}
	}
}

func TestGuardOfADocumentEndsWithItsRollout(t *testing.T) {
	s := withItem(t)
	must(t, s, upload(start, "doc-1", nil))
	r := must(t, s, Command{Op: OpRolloutStart, At: start, Body: keeperapi.RolloutStart{Steps: []string{"all"}, Guard: "conns > 0",
		Changes: []keeperapi.Assign{{Knob: itemKnob, Scope: keeperapi.Fleet, Value: "doc-1", List: true}}}})
	if h, _ := s.HeldBy("gw-1", itemKnob); h.Guard == "" {
		t.Errorf("during the rollout: %+v", h)
	}
	must(t, s, Command{Op: OpRolloutAdvance, At: start, Body: keeperapi.RolloutMove{Rollout: r.Rollout, Step: 1}})
	if h, _ := s.HeldBy("gw-1", itemKnob); h.Value != "doc-1" || h.Guard != "" || h.Else != nil {
		t.Errorf("after the rollout: %+v", h)
	}
}

func TestBackupHasNoDocuments(t *testing.T) {
	s := withItem(t)
	must(t, s, upload(start, "doc-1", []byte("secret")))
	must(t, s, setItem(keeperapi.Fleet, "doc-1"))
	b, err := s.Backup()
	if err != nil {
		t.Fatal(err)
	}
	z, _ := gzip.NewReader(bytes.NewReader(b.State))
	if text, _ := io.ReadAll(z); !strings.Contains(string(text), "doc-1") || strings.Contains(string(text), "content") {
		t.Errorf("the backup is %s", text)
	}
	other := withItem(t)
	must(t, other, upload(start, "doc-2", nil))
	must(t, other, setItem(keeperapi.Fleet, "doc-2"))
	for _, want := range []string{"doc-2", "doc-1"} {
		must(t, other, Command{Op: OpRestore, At: start, Body: Restoration{Backup: b}})
		if got := other.Says(keeperapi.Fleet, itemKnob); got != want {
			t.Errorf("after a restore the item is %s, want %s", got, want)
		}
		must(t, other, upload(start, "doc-1", []byte("secret")))
	}
}
