package config

import (
	"io"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/settings"
)

func TestInboxNodes(t *testing.T) {
	f := func(args string, want int) {
		t.Helper()
		p := place{env: map[string]string{"HOME": "/h"}}
		c, serve, _ := Command(strings.Fields(args), settings.World{Getenv: p.getenv, ReadFile: p.readFile, Stdout: io.Discard, Stderr: io.Discard}, nil)
		if !serve || c.Fleet.Inbox != want {
			t.Errorf("pushd %s: serves %v with --inbox %d, want %d", args, serve, c.Fleet.Inbox, want)
		}
	}
	f("--node-name b --inbox 3", 3)
	f("--node-name b --inbox 3 --inbox-nodes a,b,c", 3)
	f("--node-name d --inbox 3 --inbox-nodes a,b,c", 0)
	f("--node-name a --inbox-nodes a", 0)
}
