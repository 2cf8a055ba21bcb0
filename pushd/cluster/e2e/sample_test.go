//go:build e2e

package e2e

import (
	"bufio"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

// A sample is a host that "pushctl init" of a release made below sampleRoot, and a backup of that host.
type sample struct {
	commit, apiToken string
	position         string    // of alice, after her second message
	expires          time.Time // when its messages or tokens do
}

const (
	sampleRoot    = "/srv/sample"
	sampleAddress = "10.78.0.1"
)

func sampleOf040() sample {
	return sample{testrelease.V040, "URL2MPCYTYYOR62KP6QZ5WICDU", "rthbz5ezqhc0241p-0-1798561135798113", time.Date(2027, 12, 29, 0, 0, 0, 0, time.UTC)}
}

// This sample also has the message n0, which is older than bob's follow.
func sampleOf050() sample {
	return sample{testrelease.V050, "IIGXB5BL2WY3YAPWBMU36DBWSP", "oc74kowukjc0241p-0-1798715250876008", time.Date(2027, 12, 31, 0, 0, 0, 0, time.UTC)}
}

func sampleOf060() sample {
	return sample{testrelease.V060, "Q7KCTFHGNFOY6FJRQENQ4UB43Z", "lzsec5bflfc0241p-0-1798796769541334", time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)}
}

// This sample also has a read copy of the store.
func sampleOf070() sample {
	return sample{testrelease.V070, "7F2IMSQBWL6FZT2KCOVIWMGZ4K", "g4ozvp6j5yc0241p-0-1798860473286351", time.Date(2028, 1, 2, 0, 0, 0, 0, time.UTC)}
}

func sampleOf080() sample {
	return sample{testrelease.V080, "VJCDPVZ7DDM4PEURHMMQRBFGKI", "5ny4lp3p7qc0241p-0-1799101201013596", time.Date(2028, 1, 4, 0, 0, 0, 0, time.UTC)}
}

// This sample also has an admission, a deletion and a revocation.
func sampleOf090() sample {
	return sample{testrelease.V090, "W5L5MRQBRPPNQNCNE6N6ECBGT3", "ixqw56veyoc0241p-0-1799405818350758", time.Date(2027, 12, 7, 0, 0, 0, 0, time.UTC)}
}

func (s sample) file(name string) string {
	return "../../../internal/compat/testdata/" + s.commit + "/" + name
}

func TestHostOfRelease040Opens(t *testing.T) { openSample(t, sampleOf040()) }

func TestHostOfRelease050Opens(t *testing.T) { openSample(t, sampleOf050()) }

func TestHostOfRelease060Opens(t *testing.T) { openSample(t, sampleOf060()) }

func TestHostOfRelease070Opens(t *testing.T) { openSample(t, sampleOf070()) }

func TestHostOfRelease080Opens(t *testing.T) { openSample(t, sampleOf080()) }

func TestHostOfRelease090Opens(t *testing.T) { openSample(t, sampleOf090()) }

// The migration of this sample's store writes a stream's checksum, and then its configuration.
func TestHostOfRelease080OpensAfterACrashInItsMigration(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	unpackSample(t, sampleOf080())
	dir, format := sampleRoot+"/var/lib/pushd/inbox/alone", natsformat.Format{}
	text, err := os.ReadFile(dir + "/checkpoint.v1.json")
	must(err)
	var checkpoints map[string]struct{ Config string }
	must(json.Unmarshal(text, &checkpoints))
	file := format.StreamsDir(dir) + "/PUSH/meta.inf"
	portable, err := os.ReadFile(file)
	must(err)
	if string(portable) == checkpoints["PUSH"].Config {
		t.Fatal("the sample needs no migration")
	}
	must(format.RestoreConfig(dir, "PUSH", []byte(checkpoints["PUSH"].Config)))
	must(os.WriteFile(file, portable, 0o600))
	bootSample(t, sampleOf080())
}

func TestBackupOfRelease040Restores(t *testing.T) { restoreSample(t, sampleOf040()) }

func TestBackupOfRelease050Restores(t *testing.T) { restoreSample(t, sampleOf050()) }

func TestBackupOfRelease060Restores(t *testing.T) { restoreSample(t, sampleOf060()) }

func TestBackupOfRelease070Restores(t *testing.T) { restoreSample(t, sampleOf070()) }

func TestBackupOfRelease080Restores(t *testing.T) { restoreSample(t, sampleOf080()) }

func TestBackupOfRelease090Restores(t *testing.T) { restoreSample(t, sampleOf090()) }

// unpackSample puts the sample's files where its configuration expects them.
func unpackSample(t *testing.T, s sample) {
	testlan.NewDisk(t, filepath.Dir(sampleRoot), "512m")
	out, err := exec.Command("tar", "-xJf", s.file("host.tar.xz"), "-C", filepath.Dir(sampleRoot), "--one-top-level="+filepath.Base(sampleRoot)).CombinedOutput()
	if err != nil {
		t.Fatalf("unpack the sample: %v\n%s", err, out)
	}
}

func openSample(t *testing.T, s sample) {
	unpackSample(t, s)
	bootSample(t, s)
}

func bootSample(t *testing.T, s sample) {
	j := newJoined(t, nil)
	j.flags = nil // the sample has its own key for client tokens
	j.home = sampleRoot
	j.config = ".config"
	j.lan.IP("-n", "n1", "addr", "add", sampleAddress+"/32", "dev", "eth0")
	j.lan.IP("route", "add", sampleAddress, "via", j.lan.Addr("n1"))
	j.checkSample(s, j.bootRoot("n1", sampleRoot), sampleAddress, "a3 a4 a5")
}

func restoreSample(t *testing.T, s sample) {
	unpackSample(t, s)
	j := newJoined(t, nil)
	j.flags = nil
	root := j.home + "/restored"
	restore := []string{"init", "--name", "gw-1", "--root", root, "--restore", s.file("fleet.age"), "--passphrase-file", sampleRoot + "/etc/pushd/backup-passphrase"}
	j.refused("start these programs", "n1", restore...)
	n := j.bootRoot("n1", root)
	j.says("gw-1", "nodes")
	j.do("n1", restore...)
	// After a restore, a client gets a gap and all messages that were unacknowledged in the backup.
	j.checkSample(s, n, j.lan.Addr("n1"), "a1 a2 a3 a4 a5")
}

func (j *joined) checkSample(s sample, n *node, address, forAlice string) {
	j.says("8760h", "knob", "export")
	j.says("https://shop.example", "config", "get", "settings")
	curl := func(args ...string) string {
		out, _ := exec.Command("curl", append([]string{"-fs", "--noproxy", "*", "--cacert", sampleRoot + "/.config/pushctl/fleet/ca.pem"}, args...)...).Output()
		return string(out)
	}
	testlan.Eventually(j.t, "the back end's token works", func() bool {
		return strings.Contains(curl("-H", "Authorization: Bearer "+s.apiToken, "https://"+address+":7403/v1/send", "-d", `{"user":"nobody","class":"stored","data":1}`), `"seq"`)
	})
	testlan.Eventually(j.t, "the node accepts clients", func() bool {
		stats := n.stats()
		return stats != nil && stats.Ready()
	})
	// The sample's messages expire after a year. TestStoreWrittenByReleases does not age.
	if time.Now().After(s.expires) {
		return
	}
	expect := func(user, query, want string, claims ...string) {
		token := j.do("", append([]string{"token", "--sub", user, "--key", sampleRoot + "/.config/pushctl/fleet/client-tokens.key"}, claims...)...)
		if got := messageIDs(j.t, n.addr+"/connect?resume=1&token="+token+query, want[len(want)-2:]); got != want {
			j.t.Errorf("%s with %q got %q, want %q", user, query, got, want)
		}
	}
	expect("alice", "&last="+s.position, forAlice)
	expect("bob", "", "n1 n2 n3")
	if s.commit != testrelease.V090 {
		return
	}

	// Carol was admitted after r2, and r4 was deleted. The second position is from before r1.
	for _, stored := range []string{"1799405818350768-1799405818350768", "1799405818350758-1799405818350758"} {
		expect("carol", "&last=02zitceji3gab9os-0-0-"+stored, "r3 r5", "--claim", `groups=["room:1"]`)
	}
	revoked, err := os.ReadFile(s.file("revoked.token"))
	if err != nil {
		j.t.Fatal(err)
	}
	out, _ := exec.Command("curl", "-s", "--noproxy", "*", "http://"+n.addr+"/connect?poll=1&token="+strings.TrimSpace(string(revoked))).Output()
	if !strings.Contains(string(out), "revoked") {
		j.t.Errorf("the revoked token got %s", out)
	}
}

// messageIDs reads an HTTP stream up to the message last.
func messageIDs(t testing.TB, address, last string) string {
	response, err := (&http.Client{Transport: &http.Transport{}, Timeout: testlan.Patience}).Get("http://" + address)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var ids []string
	for lines := bufio.NewScanner(response.Body); !slices.Contains(ids, last) && lines.Scan(); {
		if id := testprogram.ParseFrame(lines.Text()).ID; id != "" {
			ids = append(ids, id)
		}
	}
	return strings.Join(ids, " ")
}
