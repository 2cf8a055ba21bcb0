//go:build e2e

package e2e

import (
	"bufio"
	"compress/gzip"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLabelsSurviveAnUpgradeAndReachTheBundle(t *testing.T) {
	t.Parallel()
	n := startPushd(t)
	open := func(version string) io.Closer {
		response, err := http.Get("http://" + n.client[0] + "/connect?user=u&group=news&network=wifi&client=shop&version=" + version)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = bufio.NewReader(response.Body).ReadString('\n') // hello
		return response.Body
	}
	defer open("2").Close()
	open("1").Close()
	eventually(t, "the close", func() bool { return strings.Contains(ctl(t, n, "closed", "--group-by", "client"), "shop/1") })
	ctl(t, n, "send", "u", `"confidential"`)
	_, err := n.upgrade()
	if err != nil {
		t.Fatal(err)
	}
	for command, client := range map[string]string{"top": "shop/2", "closed": "shop/1"} {
		wantText(t, command, ctl(t, n, command, "--channel", "news", "--network", "wifi", "--group-by", "client"), client)
	}

	name := filepath.Join(t.TempDir(), "fleet.tar.gz")
	ctl(t, n, "bundle", "-f", name)
	file, _ := os.Open(name)
	defer file.Close()
	plain, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	all, _ := io.ReadAll(plain)
	for text, want := range map[string]bool{"status.json": true, "heap.pb.gz": true, "shop/1": true, "confidential": false} {
		if strings.Contains(string(all), text) != want {
			t.Errorf("%q in the bundle: want %v", text, want)
		}
	}
	out, code := pushctl(t, "--node", n.admin, "--node", name+".sock", "bundle", "-f", name)
	if code != 3 || !strings.Contains(out, "MISSING") {
		t.Errorf("bundle with a node that is down: exit %d, %s", code, out)
	}
}
