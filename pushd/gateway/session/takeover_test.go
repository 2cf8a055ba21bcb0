package session_test

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// TestAFullLoopIsTakenOver by a successor with as many slots, and not by one with fewer.
func TestAFullLoopIsTakenOver(t *testing.T) {
	r := sessiontest.New(t)
	f := func(slots int, fits bool) {
		t.Helper()
		var record handover.Enc
		record.List(2, make([]uint64, slots)...)
		var err error
		r.Do(func() { err = r.Table.TakeOverLoop(record) })
		if (err == nil) != fits {
			t.Errorf("%d slots used, room for %d: %v", slots, sessiontest.RigSlots, err)
		}
	}
	f(sessiontest.RigSlots, true)
	f(sessiontest.RigSlots+1, false)
}

// takeOver lets a loop take over some records, each with the same socket. It returns the predecessor's end of the link.
func takeOver(t *testing.T, records ...handover.Conn) (predecessor *handover.Link, err error) {
	r := sessiontest.New(t)
	predecessor, link, err := handover.Pair()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(predecessor.Close)
	t.Cleanup(link.Close)
	socket, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(socket[0])
	defer unix.Close(socket[1])
	for _, c := range records {
		var e handover.Enc
		c.Append(&e)
		if err := predecessor.Say(handover.KindConn, e, socket[0]); err != nil {
			t.Fatal(err)
		}
	}
	if err := predecessor.Say(handover.KindEnd, nil); err != nil {
		t.Fatal(err)
	}
	r.Do(func() { _, err = r.Table.TakeOver(link, nil) })
	return predecessor, err
}

// A keep-alive connection is sent again for each request. The third copy of its socket gets the number of the first.
func TestSocketIsTakenOverRepeatedly(t *testing.T) {
	var requests []handover.Conn
	for gen := range uint16(6) {
		requests = append(requests, handover.Conn{Slot: 1, Parts: handover.Parts{ConnGen: 1 + uint64(gen), ConnPort: 1}, State: uint8(conn.StateHandshake), Socket: true, Peer: net.IPv6loopback})
	}
	if _, err := takeOver(t, requests...); err != nil {
		t.Error(err)
	}
}

// The predecessor's clients wait until it learns of the failure.
func TestFailedTakeOverIsReportedAtOnce(t *testing.T) {
	predecessor, _ := takeOver(t, handover.Conn{Slot: 1, Socket: true})
	predecessor.Patience(time.Minute)
	if _, _, err := predecessor.Reply(); err == nil || !strings.Contains(err.Error(), "invalid record") {
		t.Errorf("the predecessor learns: %v", err)
	}
}

// The loop's record has the final generations, but arrives before the last changes to the connections.
func TestConnectionThatEndsDuringAnUpgradeLeavesNoLogin(t *testing.T) {
	r := sessiontest.New(t)
	predecessor, link, err := handover.Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer predecessor.Close()
	defer link.Close()
	socket, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(socket[0])
	defer unix.Close(socket[1])
	copied := handover.Conn{Slot: 1, Parts: handover.Parts{ConnGen: 1, ConnPort: 1}, State: uint8(conn.StateOpen), Proto: uint8(push.ProtoStream),
		Socket: true, Peer: net.IPv6loopback, Users: []string{"ann"}}
	var gone handover.Enc
	gone.Uint(1, 1)
	err = errors.Join(
		predecessor.Say(handover.KindConn, handover.Encode(&copied), socket[0]),
		predecessor.Say(handover.KindLoop, handover.Encode(&handover.Loop{Generations: []uint64{2}})),
		predecessor.Say(handover.KindGone, gone),
		predecessor.Say(handover.KindEnd, nil))
	if err != nil {
		t.Fatal(err)
	}
	r.Do(func() { _, err = r.Table.TakeOver(link, nil) })
	if logins := r.Node.Router.Sessions("ann"); err != nil || len(logins) > 0 {
		t.Errorf("got the logins %v and the error %v, want none", logins, err)
	}
}
