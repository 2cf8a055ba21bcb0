package reactor

import (
	"errors"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/system/rawsys"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Sockets are those that the loop listens with, by address, to be used by a
// successor in its place. Call it on the loop.
func (l *Loop) Sockets() map[*Listener]int {
	all := map[*Listener]int{}
	for i := range l.lists {
		all[l.Listeners[i]] = l.lists[i].fd
	}
	return all
}

// Settle takes in all that was posted, and makes a turn of it. Who posts must have
// stopped. Call it on the loop.
func (l *Loop) Settle() {
	l.now = l.Clock.Now()
	for l.next < len(l.items) || l.inbox.waitingItems() {
		l.takeItems()
	}
	l.busy = l.handler.Turn()
}

// Leave ends the loop with all that it holds belonging to another process: nothing
// is said to anybody, and what waits for the loop is told that it has ended. Run then
// closes the given sockets gradually, within handover.ReleaseMax, and returns. Call it
// on the loop.
func (l *Loop) Leave(given []int32) { l.stop, l.left, l.door.given = true, true, given }

// abandon is teardown after Leave.
func (l *Loop) abandon() {
	l.inbox.close()
	for _, li := range l.lists {
		unix.Close(li.fd)
	}
	l.lists = nil
	unix.Close(l.timer)
	l.alarm.close()
	l.closeDoor()
	close(l.ended)
	l.release()
	l.poller.Close()
}

// release closes this process's copies of the sockets slowly, because the successor needs the processors for the
// messages that waited during the switch. A socket that is open in another process stays in the epoll set when it
// is closed here, and closing the set would remove them all in one long system call.
func (l *Loop) release() {
	pace, begin := handover.AfterSwitch(l.Loops), time.Now()
	for _, fd := range l.door.given {
		if time.Since(begin) < handover.ReleaseMax {
			pace.Spend(handover.WorkRelease)
		}
		l.Abandon(int(fd))
	}
}

// Abandon closes a socket that another process still has. A plain close would leave it in the epoll set, which then
// refuses a later copy of that socket with the same number.
func (l *Loop) Abandon(fd int) {
	_ = l.poller.Del(fd) // fails only if the socket is not in the set
	l.CloseFD(fd)
}

// Skim discards one batch of pending events. Every adopted socket reports once that it is writable, and the loop
// would otherwise go through all those events right after the switch. The caller must Rewatch the sockets whose
// data Skim returns, which had more to report, and later those whose writes are blocked. Call it on the loop.
func (l *Loop) Skim() (unread []uint64, err error) {
	if l.budget == &l.lent { // the loop's own goroutine is using the poller
		return nil, nil
	}
	events, err := l.poller.Poll()
	for i := range events {
		switch data := rawsys.Data(&events[i]); {
		case data>>kindShift != kindConn:
			l.dispatch(&events[i])
		case events[i].Events != unix.EPOLLOUT:
			unread = append(unread, data)
		}
	}
	return unread, err
}

// Adopt watches a socket that another process has accepted; data as of
// Handler.Open. Call it on the loop.
func (l *Loop) Adopt(fd int, data uint64) error {
	l.open++
	return l.watch(fd, data)
}

// Listen begins to take clients, on a loop with Later: with the sockets that a
// predecessor had, by address, which become the loop's, and with new ones where it
// had none. Call it on the loop.
func (l *Loop) Listen(had map[netip.AddrPort]int, dropped uint64) error {
	l.now = l.Clock.Now() // the turn began before the handover, so inherited timestamps would lie in its future
	l.Later, l.had, l.dropped = false, had, dropped
	err := l.listen()
	for _, fd := range l.had {
		unix.Close(fd) // of an address that is not listened on any more
	}
	l.had = nil
	// Who came before the socket was watched is told by no edge.
	for i := range l.lists {
		l.lists[i].pending = true
	}
	return err
}

// door passes descriptors to a loop, which may have a table of its own. Only then
// are there sockets: one end is the process's, the other the loop's.
type door struct {
	out, in *handover.Link
	same    chan int
	given   []int32 // the sockets that were passed to a successor; see Leave
}

func newDoor(apart bool) (d door, err error) {
	if !apart {
		return door{same: make(chan int, 1)}, nil
	}
	d.out, d.in, err = handover.Pair()
	return d, err
}

// closeDoor closes the loop's end; the other one is not in its table.
func (l *Loop) closeDoor() {
	if l.door.in != nil {
		l.door.in.Close()
	}
}

// Lend makes a copy of a descriptor known to the loop; Fetch returns it there, once
// for each. From any goroutine.
func (l *Loop) Lend(fd int) error {
	if l.door.out != nil {
		return l.door.out.Say(handover.KindSocket, nil, fd)
	}
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		l.door.same <- own
	}
	return err
}

// Fetch returns a descriptor that was lent, as one of the loop's own that it has to
// close. Call it on the loop.
func (l *Loop) Fetch() (int, error) {
	if l.door.in == nil {
		return <-l.door.same, nil
	}
	if _, _, err := l.door.in.Next(); err != nil {
		return -1, err
	}
	return l.door.in.Take()
}

// errLeft says why a Do has not run.
var errLeft = errors.Join(ErrEnded, errors.New("the connections were handed over to another process"))
