//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// expectOutput runs pushctl, which must succeed and print a text.
func expectOutput(n *testprogram.Node, want string, args ...string) {
	n.T.Helper()
	out, err := n.Ctl(bin, args...)
	if err != nil || !strings.Contains(out, want) {
		n.T.Errorf("pushctl %s: error %v, want %q in\n%s", strings.Join(args, " "), err, want, out)
	}
}

// openSample starts one node on the state directory of a release's sample, and restores the sample's keeper backup
// on a second node. It checks that both nodes have the sample's knobs.
func openSample(t *testing.T, release string, restoreFlags ...string) (opened, restored *testprogram.Node) {
	t.Helper()
	data, dir := filepath.Join("../testdata", release), t.TempDir()
	if err := command(data, "tar", "-xJf", "pushd-state.tar.xz", "--no-same-owner", "-C", dir); err != nil {
		t.Fatal(err)
	}
	knobs, err := os.ReadFile(filepath.Join(data, "knobs.toml"))
	if err != nil {
		t.Fatal(err)
	}
	opened = testprogram.Start(t, bin, filepath.Join(dir, "pushd-state"), storeFlags...)
	restored = testprogram.Start(t, bin, "", storeFlags...)
	for _, n := range []*testprogram.Node{opened, restored} {
		n.Eventually("the keeper lists the node", func() bool {
			out, err := n.Ctl(bin, "nodes", "-o", "json")
			return err == nil && strings.Contains(out, `"gw-1"`)
		})
	}
	restore := []string{"keeper", "restore", filepath.Join(data, "keeper.backup"), "--why", "test"}
	if _, err := restored.Ctl(bin, append(restore, restoreFlags...)...); err != nil {
		t.Error(err)
	}
	_, values, _ := strings.Cut(string(knobs), "\n") // after the comment
	for _, n := range []*testprogram.Node{opened, restored} {
		if out, _ := n.Ctl(bin, "knob", "export"); !strings.HasSuffix(listsAsText.Replace(out), values) {
			t.Errorf("knobs:\n%s\nwant\n%s", out, values)
		}
		expectOutput(n, "nothing to change", "knob", "import", filepath.Join(data, "knobs.toml"))
	}
	return opened, restored
}

// listsAsText writes the lists of an export as earlier releases did: as one string with commas.
var listsAsText = strings.NewReplacer("[\n  \"", `"`, "\",\n  \"", ",", "\",\n]", `"`)

func TestSampleOfRelease020(t *testing.T) {
	t.Parallel()
	opened, restored := openSample(t, testrelease.V020)
	expectOutput(opened, "shop:*", "keeper", "tokens")
	expectOutput(restored, "shop:*", "keeper", "tokens")
	// The sample's job ends a week after it was written. TestStoreWrittenByReleases does not age.
	if time.Now().Before(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)) {
		checkMessages(opened, "my3j8kwp-0-1798235922249")
	}
}

func TestSampleOfRelease030(t *testing.T) {
	t.Parallel()
	passphrase := filepath.Join(t.TempDir(), "passphrase")
	if err := os.WriteFile(passphrase, []byte("sample passphrase 4e5daec9\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	opened, restored := openSample(t, testrelease.V030, "--passphrase-file", passphrase)
	restored.Eventually("the store is open", func() bool {
		return strings.Contains(restored.Call("GET", "/v1/users/alice/messages", ""), `"messages"`)
	})
	if _, err := restored.Ctl(bin, "store", "restore", filepath.Join("../testdata", testrelease.V030, "store.backup")); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*testprogram.Node{opened, restored} {
		expectOutput(n, "192.0.2.0/24", "config", "get", "deny")
		expectOutput(n, "shop", "config", "get", "pusher")
	}
	// The sample's messages expire after a year. TestStoreWrittenByReleases does not age.
	if time.Now().Before(time.Date(2027, 12, 27, 0, 0, 0, 0, time.UTC)) {
		checkMessagesOf030(opened, "a3 a4 a5")
		expectMessages(opened, "user=bob", "n3", "n1 n2 n3")
		// After a restore, a client gets a gap and all messages that were unacknowledged in the backup.
		checkMessagesOf030(restored, "gap a1 a2 a3 a4 a5")
		bob := restored.Dial("user=bob")
		bob.Until(`"id":"n3"`)
		// The user's messages and the followed groups each have a gap, in either order.
		if got := bob.IDs(); !strings.HasPrefix(got, "gap ") || strings.Join(strings.Fields(strings.ReplaceAll(got, "gap", "")), " ") != "n1 n2 n3" {
			t.Errorf("bob got %q, want a gap and n1 n2 n3", got)
		}
	}
}

func checkMessagesOf030(n *testprogram.Node, forAlice string) {
	n.T.Helper()
	n.Store(`"user":"carol"`, "after-erasure", "0")
	if got := n.Get("/v1/users/alice/messages"); strings.Count(got, `"event":"order"`) != 5 {
		n.T.Errorf("want five messages with the event order, got %s", got)
	}
	expectMessages(n, "user=carol", "after-erasure", "after-erasure")
	expectMessages(n, "user=alice&last=n44bagqtzuc0241p-0-1798349716305927", "a5", forAlice)
}
