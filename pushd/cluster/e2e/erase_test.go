//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// filesWith returns the files on a node's disk that contain a text.
func (n *node) filesWith(text string) (found []string) {
	_ = filepath.WalkDir(n.state, func(path string, d fs.DirEntry, err error) error { // the node deletes files meanwhile
		if err == nil && d.Type().IsRegular() {
			if contents, _ := os.ReadFile(path); bytes.Contains(contents, []byte(text)) {
				found = append(found, path)
			}
		}
		return nil
	})
	return found
}

// TestErase plants a string in a user's name and messages, and erases the user while one replica is
// down. The string must be on no disk afterwards, and the other users must lose nothing, even when
// all replicas have to rebuild their state from the overwritten files.
func TestErase(t *testing.T) {
	const planted, user = "PLANTED", "PLANTED-user"
	f := startStores(t)
	stores, gateway := f.nodes[:3], f.nodes[3]
	s := newStoredCheck(t, f, rand.New(rand.NewPCG(testlan.Seed(t), 0)))
	for _, phone := range s.phones {
		phone.leave()
	}
	testlan.Eventually(t, "the user follows a group", func() bool { _, err := gateway.api.Follow(t.Context(), user, "planted"); return err == nil })
	for i := range 120 { // the limit of 100 deletes the first ones, but leaves their bytes
		m := pushdapi.Send{User: user, ID: fmt.Sprint(i), Class: "stored", Data: fmt.Appendf(nil, `"%s-%d-%s"`, planted, i, strings.Repeat("x", i*100))}
		testlan.Eventually(t, "a message is stored", func() bool {
			r, err := gateway.api.Send(t.Context(), m)
			return err == nil && r.Stored+r.Dropped["duplicate"] == 1
		})
		if i%40 == 0 {
			s.storeForAll(s.groups)
		}
	}
	f.inSync("n1", "n2", "n3")
	stores[0].proc.Term(t) // which writes the indexes
	stores[0].run()
	f.healthy()
	s.storeForAll(s.groups)
	for _, n := range stores {
		testlan.Eventually(t, n.id+" has the string", func() bool { return len(n.filesWith(planted+"-0-")) > 0 })
	}
	t.Log(stores[0].filesWith(planted), stores[1].filesWith(planted))

	stores[2].proc.Kill()
	(&fleet{t: t, nodes: stores[:2]}).healthy()
	out, _ := (&fleet{t: t, nodes: f.nodes[3:]}).command("erase", user).CombinedOutput()
	if t.Logf("%s", out); !strings.Contains(string(out), "deleted 100 stored messages and 1 follow; erased on 3 of 4 nodes") || !strings.Contains(string(out), "n3: unreachable") {
		t.Fatal("want three erased nodes, and n3 unreachable")
	}
	out, _ = (&fleet{t: t, nodes: f.nodes[3:]}).command("wipe", "--now").CombinedOutput()
	if t.Logf("%s", out); !strings.Contains(string(out), "n3: unreachable") || strings.Contains(string(out), "pending") {
		t.Fatal("want only n3 not to be wiped")
	}
	for _, n := range []*node{stores[0], stores[1], gateway} {
		if files := n.filesWith(planted); len(files) > 0 {
			t.Errorf("the string is in %q", files)
		}
	}
	stores[2].run()
	testlan.Eventually(t, "the replica that was down erases the user", func() bool {
		return stores[2].proc.Logged("overwrote deleted data")
	})
	f.pushctl("all deleted data is wiped", "wipe")
	if files := stores[2].filesWith(planted); len(files) > 0 {
		t.Errorf("the string is in %q", files)
	}
	f.pushctl("erased on 4 of 4 nodes", "erase", user)

	for _, n := range stores {
		n.proc.Kill()
	}
	for _, n := range stores {
		n.run()
	}
	f.healthy()
	for _, phone := range s.phones {
		phone.connect(gateway, 0)
	}
	s.storeForAll(s.groups)
	s.verify("the erasure", slices.Concat(s.phones, s.laptops))
	for _, n := range f.nodes {
		if files := n.filesWith(planted); len(files) > 0 || n.proc.Logged(planted) || n.proc.Logged("damaged") {
			t.Errorf("%s has the string in %q or in its log, or reports damage", n.id, files)
		}
	}
}
