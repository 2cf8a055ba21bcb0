package users

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func newTestLedger() *ledger {
	l := newLedger(newPopulation("", 50, rand.New(rand.NewPCG(1, 2))))
	for i := range l.accounts {
		l.accounts[i].since = time.Second
	}
	return l
}

func TestEveryMemberHasItsRoomInItsToken(t *testing.T) {
	p := newTestLedger().population
	seats := 0
	for layer := range int32(roomsPerUser) {
		for number := range int32(p.roomsPerLayer()) {
			r := room{layer, number}
			for _, user := range p.members(r) {
				if seats++; !slices.Contains(p.groups(int(user)), p.roomName(r)) {
					t.Errorf("user %d lacks %s", user, p.roomName(r))
				}
			}
		}
	}
	if seats != roomsPerUser*p.size() {
		t.Errorf("%d seats", seats)
	}
}

func TestLedgerJudgesDeliveries(t *testing.T) {
	l := newTestLedger()
	direct := func(due, confirmed time.Duration) uint32 {
		return l.add(entry{due: due * time.Second, confirmed: confirmed * time.Second, stream: directStream, target: 7})
	}
	first, overlapping, later := direct(2, 3), direct(4, 9), direct(5, 6)
	f := func(user int, number uint32, want outcome) {
		t.Helper()
		if _, got := l.receive(user, number); got != want {
			t.Errorf("message %d to user %d: got %d, want %d", number, user, got, want)
		}
	}
	f(8, later, foreign)
	f(7, 0, foreign)
	f(7, 99, foreign)
	f(7, later, delivered)
	f(7, later, repeated)
	f(7, overlapping, delivered)
	f(7, first, reordered)
}

func TestAudit(t *testing.T) {
	l := newTestLedger()
	const due = 10 * time.Second
	members := l.members(room{})
	toRoom := l.add(entry{due: due, confirmed: due})
	for _, user := range members[4:] {
		l.receive(int(user), toRoom)
	}
	l.accounts[members[0]].gaps = []time.Duration{due + time.Second}
	l.accounts[members[1]].gaps = []time.Duration{due - time.Second}
	l.accounts[members[2]].gaps = []time.Duration{due + time.Hour}
	l.accounts[members[3]].since = due + time.Second
	l.add(entry{due: due, confirmed: due, stream: storedStream, target: members[0]})
	l.add(entry{due: due, stream: directStream})
	if got, want := l.audit(), (Audit{Owed: roomSize, Reported: 1, Lost: 2, StoredLost: 1, Unconfirmed: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
