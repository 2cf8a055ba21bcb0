package state

import (
	"bytes"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// TestReleasedLogAndSnapshot reads what keepers of a release have stored. From
// the same commands comes the same snapshot, byte for byte, so members of both
// hold the same.
func TestReleasedLogAndSnapshot(t *testing.T) {
	file := func(name string) []byte {
		t.Helper()
		b, err := os.ReadFile("testdata/d0b9e33/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	commands, stored := bytes.Split(bytes.TrimSpace(file("commands")), []byte("\n")), string(file("snapshot.json"))
	replayed, restored := New(), New()
	for i, c := range commands {
		if i == 14 { // the snapshot ends here
			if d := cmp.Diff(stored, snapshot(t, replayed)); d != "" {
				t.Fatal(d)
			}
			if err := restored.Restore([]byte(stored)); err != nil {
				t.Fatal(err)
			}
		}
		replayed.Apply(0, c)
		if i >= 14 {
			restored.Apply(0, c)
		}
	}
	if snapshot(t, replayed) != snapshot(t, restored) {
		t.Error("the log alone and the snapshot with its tail are not the same")
	}
	for _, want := range []struct {
		scope       keeperapi.Scope
		knob, value string
	}{
		{"fleet", "queue.messages_max", "512"}, {"fleet", "queue.bytes_max", "2MiB"}, {"fleet", "queue.normal.policy", "drop-newest"},
		{"fleet", "queue.soft_percent", "60%"}, {"fleet", "replay.messages_max", "64"}, {"fleet", "gc.percent", ""},
		{"app=shop", "heartbeat.ws.interval", "20s"}, {"node=gw-1", "log.level", "warn"},
	} {
		if got := restored.Says(want.scope, want.knob); got != want.value {
			t.Errorf("%s on %s is %q, want %q", want.knob, want.scope, got, want.value)
		}
	}
	if g := valuesOf(restored)["fleet"]["replay.messages_max"].Guard; g != "drops.10s < 5000/s" {
		t.Errorf("guard %q", g)
	}
	if f := restored.Frozen("conns.max"); f == nil || f.Why != "football" {
		t.Errorf("freeze %+v", f)
	}
	for secret, role := range map[string]keeperapi.Role{"FSXB5QU2T6FACFGBUFIIKFRFCS": "operate", "OJLLMZNE57WZKVH6B6A53JULCI": "read"} {
		if tok, ok := restored.TokenByHash(keeperapi.HashToken(secret)); !ok || tok.Role != role {
			t.Errorf("token %+v, want role %s", tok, role)
		}
	}
	if changes, last, _ := restored.History("queue.bytes_max"); restored.Revision() != 15 || last != 13 || len(changes) != 1 {
		t.Errorf("r%d, history of queue.bytes_max up to r%d: %+v", restored.Revision(), last, changes)
	}
}
