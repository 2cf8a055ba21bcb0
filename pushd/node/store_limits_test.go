//go:build integration

package node_test

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestRestoreLimitsItsUpload(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); c.Knobs["inbox.bytes_max"] = "1MiB" })
	store(t, n, "bob", "before")
	from, to := io.Pipe()
	defer from.Close()
	go func() { // ends when the upload is refused, or after 200 MiB
		w, err := storebackup.NewWriter(to, storebackup.Header{})
		for i := 0; i < 200 && err == nil; i++ {
			err = w.Write(&storebackup.Record{Kind: storebackup.UserMessage, Seq: uint64(i + 1), Name: "bob", Data: make([]byte, 1<<20)})
		}
		to.Close()
	}()
	_, err := n.API.RestoreStore(t.Context(), "", from, func(pushdapi.RestoreStep) {})
	if err == nil || !strings.Contains(err.Error(), "larger than 66 MiB") {
		t.Errorf("got %v", err)
	}
	read(t, n, "user=bob", 0).nextMessage("before")
}

func TestFailedWipeIsAProblem(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, withInbox)
	store(t, n, "ann", "private")
	obstacle := filepath.Join(n.StateDir(), "inbox", "alone", "wipe.json")
	if err := os.MkdirAll(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	failed := func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == pushdapi.ProblemEraseFailed })
	}
	if _, err := n.API.Erase(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	go n.API.Wipe(t.Context()) // ends with the wipe, or with the test
	n.Eventually("the node reports the failure", failed)
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	n.Eventually("the wipe succeeds", func(s *pushdapi.Stats) bool { return !failed(s) })
	if files := filesWith(t, n.StateDir(), "private"); len(files) > 0 {
		t.Errorf("the message is in %q", files)
	}
}
