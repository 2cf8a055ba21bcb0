package router

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

// takeOverSteps runs the steps of an upgrade for one user, and returns the successor. The old process has the steps
// login, leave and stay (the connection is not handed over). The successor gets a buffer, or a copy of a connection,
// or learns that one is gone. Each step but buffer is followed by a connection's number.
func takeOverSteps(t *testing.T, script string) *bench {
	t.Helper()
	old := newBench(t, 100)
	up := tell(t, old)
	up.heir.BeginTakeOver()
	links, copies := map[uint32]Link{}, map[uint32]Link{}
	for text := range strings.SplitSeq(script, ", ") {
		var step string
		var slot uint32
		_, _ = fmt.Sscan(text, &step, &slot) // buffer has no number
		old.now += 1000
		up.heir.now = old.now
		switch step {
		case "login":
			links[slot] = old.login(t, "u", slot, &replay.Resume{Epoch: len(links) > 0})
		case "leave":
			old.Drop(h(slot), links[slot])
		case "stay":
			up.MarkStaying(h(slot), links[slot])
		case "buffer":
			up.settled(t, up.Rest())
		case "copy":
			link, err := up.heir.Resume("u", h(slot), 0)
			if err != nil {
				t.Fatal(err)
			}
			copies[slot] = link
		case "gone":
			up.heir.Drop(h(slot), copies[slot])
		default:
			t.Fatalf("unknown step %q", text)
		}
	}
	up.settled(t, up.HandOver())
	up.heir.EndTakeOver()
	return up.heir
}

func (b *bench) hasAbsentClient(t *testing.T) (absent bool) {
	t.Helper()
	found := false
	b.withBuffer("u", func(buffer replay.Buffer) { found, absent = true, buffer.HasAbsentClient() })
	if !found {
		t.Fatal("the user has no replay buffer")
	}
	return absent
}

func TestTakeOverKeepsWhoIsAbsent(t *testing.T) {
	for script, want := range map[string]bool{
		"login 1, buffer, copy 1":                                           false,
		"login 1, copy 1, buffer":                                           false,
		"login 1, buffer, copy 1, gone 1, copy 1":                           false, // its groups have changed
		"login 1, login 2, buffer, copy 1, copy 2":                          false,
		"login 1, buffer, copy 1, leave 1, login 2, buffer, copy 2, gone 1": false, // the next poll
		"login 1, stay 1, buffer":                                           false, // an idle buffer knows its client to be away
		"login 1, login 2, leave 2, buffer, copy 1":                         true,
		"login 1, login 2, buffer, copy 1, copy 2, leave 2, gone 2":         true,
		"login 1, login 2, buffer, copy 1, stay 2":                          true,
		"login 1, login 2, copy 1, buffer, stay 2":                          true,
		"login 1, login 2, buffer, stay 1, stay 2":                          true,
	} {
		t.Run(script, func(t *testing.T) {
			if got := takeOverSteps(t, script).hasAbsentClient(t); got != want {
				t.Errorf("a client is absent: %t, want %t", got, want)
			}
		})
	}
}

func TestFailedUpgradeLeavesNoClientAbsent(t *testing.T) {
	old := newBench(t, 100)
	old.login(t, "u", 1, &replay.Resume{})
	staying := old.login(t, "u", 2, &replay.Resume{Epoch: true})
	up := tell(t, old)
	up.MarkStaying(h(2), staying)
	up.settled(t, up.HandOver())
	up.End()
	if old.hasAbsentClient(t) {
		t.Error("a client is absent although both are connected")
	}
}

func TestTakeOverKeepsTheTimeOfALeave(t *testing.T) {
	for _, script := range []string{
		"login 1, buffer, copy 1, leave 1, buffer, gone 1",
		"login 1, buffer, copy 1, leave 1, gone 1, buffer",
	} {
		heir, q := takeOverSteps(t, script), &replay.Resume{HasPos: true, Epoch: true}
		heir.login(t, "u", 2, q)
		if pause, known := q.Pause(heir.now); !known || pause.Seconds() != 2 {
			t.Errorf("%s: the client was away for %s (%t), want 2s", script, pause, known)
		}
	}
}

func TestClientsLeaveAgainAfterATakeOver(t *testing.T) {
	heir := takeOverSteps(t, "login 1, buffer, copy 1")
	heir.Drop(h(2), heir.login(t, "u", 2, &replay.Resume{}))
	if !heir.hasAbsentClient(t) {
		t.Error("no client is absent")
	}
}
