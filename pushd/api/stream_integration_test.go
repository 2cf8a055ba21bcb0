//go:build integration

package api

import (
	"os/exec"
	"strings"
	"testing"
)

func TestStreamThroughCurl(t *testing.T) {
	curl, err := exec.LookPath("curl")
	if err != nil {
		t.Skip("no curl")
	}
	r := newRig(t)
	base := r.server(t).URL
	body := strings.Repeat(`{"user":"bob","data":"`+strings.Repeat("x", 200)+`"}`+"\n", 20_000) // Expect: 100-continue
	f := func(args ...string) {
		t.Helper()
		cmd := exec.Command(curl, append(args, "-sS", "--max-time", "20", "-X", "POST", base+"/v1/publish")...)
		cmd.Stdin = strings.NewReader(body)
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), `{"lines":20000,"delivered":20000,"done":true}`) {
			t.Errorf("curl %v: %v: %.300s", args, err, out)
		}
	}
	f("-T", "-", "-H", "Transfer-Encoding: chunked")
	f("--data-binary", "@-")
}
