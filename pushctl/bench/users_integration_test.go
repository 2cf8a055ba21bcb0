//go:build integration

package bench

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestUsersOnARealNode(t *testing.T) {
	dir := t.TempDir()
	secret, other := filepath.Join(dir, "secret"), filepath.Join(dir, "other")
	for _, file := range []string{secret, other} {
		if err := os.WriteFile(file, []byte(strings.Repeat("x", 32)+file), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	node := testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile, c.Fleet.Inbox = "jwt", secret, 1
	})
	run := func(wantStatus int, wantError string, flags ...string) (r Report) {
		t.Helper()
		var out, messages bytes.Buffer
		env := app.Blank()
		env.Out, env.Err = &out, &messages
		status := app.Run(append([]string{"--node", node.AdminSocket(), "-o", "json", "bench", "users", "--users", "200"}, flags...), env, Bench)
		if status != wantStatus || !strings.Contains(strings.Join(strings.Fields(messages.String()), " "), wantError) {
			t.Errorf("%v: status %d, want %d and %q:\n%s", flags, status, wantStatus, wantError, &messages)
		}
		_ = json.Unmarshal(out.Bytes(), &r) // a usage error has no report
		return r
	}
	run(app.ExitUsage, "add --key")
	run(app.ExitUsage, "expected cut, storm or NAME=COMMAND", "--key", secret, "--step", "kill")
	run(app.ExitUsage, "an IPv4 address of this machine", "--key", secret, "--through", "push.example:80")
	run(app.ExitFailed, "the nodes refuse the users: signature", "--key", other)

	r := run(0, "", "--key", secret, "--for", "1s", "--traffic", "2000%", "--step", "start=sleep 3 &", "--step", "cut",
		"--proto", "ws,sse=25%,poll=25%", "--asleep", "5%")
	for _, transport := range []string{"ws", "sse", "poll"} {
		if wait, _ := r.Get("cut_wait_" + transport); wait <= 0 {
			t.Errorf("no client on %s has returned", transport)
		}
	}
	deliveries, _ := r.Get("deliveries")
	returned, _ := r.Get("cut_logins")
	if deliveries < 200 || returned < 70 || node.Stats().Inbox.Stored == 0 {
		t.Errorf("%g deliveries, %g logins after the cut, and %+v", deliveries, returned, node.Stats().Inbox)
	}
}

func TestNodeWithRealUsersNeedsTestFleet(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("x", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	node := testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile, c.ListenProxy = "jwt", secret, []string{"127.0.0.1:0"}
	})
	f := func(command string, want int) {
		t.Helper()
		var out bytes.Buffer
		env := app.Blank()
		env.Out, env.Err = &out, &out
		status := app.Run(append([]string{"--node", node.AdminSocket(), "bench"}, strings.Fields(command)...), env, Bench)
		if status != want || want == app.ExitUsage && !strings.Contains(out.String(), "--test-fleet") {
			t.Errorf("%s: status %d, want %d:\n%s", command, status, want, &out)
		}
	}
	f("users --users 1 --for 1ms --key "+secret, app.ExitUsage)
	for _, command := range []string{"flood -n 1 --for 1ms", "msggen --count 1", "soak -n 1 --for 1ms", "broadcast -n 1", "demo --for 1m"} {
		f(command, app.ExitUsage)
	}
	f("msggen --count 1 --rate 1/s --test-fleet", app.ExitFine)
}
