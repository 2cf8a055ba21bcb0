package cursor

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/storetest"
)

func TestSize(t *testing.T) {
	if size := unsafe.Sizeof(Cursor{}); size != 32 {
		t.Errorf("a cursor has %d bytes, want 32", size)
	}
}

// model is one client of a user. Live messages and responses reach its connection late, its queue
// fills up, fetches fail, the store deletes old messages, and another client acknowledges.
type model struct {
	t      *testing.T
	rand   *rand.Rand
	store  *storetest.Memory
	faults bool

	stored   []uint64 // the user's messages
	live     []uint64 // on their way to the connection
	request  *store.Ask
	response *store.Batch
	cursor   Cursor
	room     int // in the queue

	next    int // index in stored of the first message that the client is owed
	newest  uint64
	excused bool // a gap has covered the messages before the next delivery
	gaps    int
}

func (m *model) chance(percent int) bool { return m.rand.IntN(100) < percent }

// reach requires that the client lacks no message up to a position, unless it was sent a gap.
func (m *model) reach(pos uint64) {
	for ; m.next < len(m.stored) && m.stored[m.next] <= pos; m.next++ {
		if !m.excused {
			m.t.Fatalf("the position %d has passed message %d silently", pos, m.stored[m.next])
		}
	}
}

func (m *model) deliver(seq uint64) {
	if seq <= m.newest {
		m.t.Fatalf("message %d is delivered after %d", seq, m.newest)
	}
	m.reach(seq - 1)
	if m.next < len(m.stored) && m.stored[m.next] == seq {
		m.next++
	}
	m.newest, m.room = seq, m.room-1
	m.cursor.Advance(seq)
}

func (m *model) fetched(got *store.Batch) {
	c := &m.cursor
	switch c.Fetched(got) {
	case Gap:
		c.Skip(got)
		m.excused, m.gaps = true, m.gaps+1
		m.reach(c.At)
		m.excused = false
	case Deliver:
	case Rewind:
		m.t.Fatal("a rewind, though the store has lost nothing")
	default:
		return
	}
	from := c.At
	for _, one := range got.Messages {
		if c.Has(one.Seq) {
			continue
		}
		if m.room == 0 {
			return
		}
		m.deliver(one.Seq)
	}
	c.Finish(got, from)
}

// reconnect resumes at the position, or without one where the client first connected.
func (m *model) reconnect() {
	old := m.cursor
	if m.cursor, m.live, m.request, m.response = New(old.Came), nil, nil, nil; old.Known {
		m.cursor.Resume(old.At)
	}
}

func (m *model) step() {
	c := &m.cursor
	switch m.rand.IntN(6) {
	case 0:
		if len(m.live) > 0 {
			seq := m.live[0]
			if m.live = m.live[1:]; c.Live(seq, m.room == 0) == Deliver {
				m.deliver(seq)
			}
		}
	case 1:
		if c.NeedsFetch() && m.room > 0 {
			m.request = new(c.Request())
			m.request.To = "u"
			c.Sent()
		}
	case 2:
		if m.request != nil {
			if m.response, m.request = m.store.Answer(*m.request), nil; m.faults && m.chance(10) {
				m.response = &store.Batch{Err: store.ErrUnavailable}
			}
		}
	case 3:
		if got := m.response; got != nil {
			m.response = nil
			m.fetched(got)
		}
	case 4:
		m.room = min(m.room+m.rand.IntN(4), 6)
	case 5:
		switch {
		case !m.faults:
		case m.chance(5):
			m.reconnect()
		case m.chance(5):
			c.Invalidate()
		case m.chance(30):
			m.store.Ack("u", m.store.Last())
		}
	}
	if c.Known {
		m.reach(c.At)
	}
}

func (m *model) write(to string) { m.store.Write(&store.Write{To: []byte(to)}) }

// The client gets each message once and in order, or a gap. It gets no gap while the store keeps
// all messages.
func TestModel(t *testing.T) {
	gaps := 0
	for seed := range uint64(300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &model{t: t, rand: rand.New(rand.NewPCG(seed, 0)), faults: true}
			limit := []int{3, 10, 1000}[seed%3]
			m.store = storetest.NewMemory(store.Events{Settled: func(uint32, store.WriteResult) {}, Arrived: func(one *store.Message) {
				if string(one.To) == "u" {
					m.stored, m.live = append(m.stored, one.Seq), append(m.live, one.Seq)
				}
			}}, limit)
			m.write("other")
			m.cursor = New(m.store.Last())
			for range 1000 {
				if m.step(); m.chance(25) {
					m.write([]string{"u", "u", "other"}[m.rand.IntN(3)])
				}
			}
			m.faults = false
			for range 10_000 {
				m.step()
			}
			if m.next < len(m.stored) || m.cursor.Behind() || limit == 1000 && m.gaps > 0 {
				t.Errorf("the client has %d of %d messages and %d gaps; cursor %+v", m.next, len(m.stored), m.gaps, m.cursor)
			}
			gaps += m.gaps
		})
	}
	if gaps == 0 {
		t.Error("the model never reaches a gap")
	}
}

func TestRewindDiscardsTheFetchUnderWay(t *testing.T) {
	c := New(0)
	c.Resume(50)
	c.Sent()
	if c.Rewind(60, 61) || !c.Rewind(40, 41) {
		t.Fatal("only a cursor that has reached a lost position is to go back")
	}
	if got := c.Fetched(&store.Batch{From: 50, Upto: 55}); got != Fetch || c.Known {
		t.Errorf("action %d with cursor %+v, want a new fetch", got, c)
	}
	if ask := c.Request(); !ask.Floor || ask.Came != 40 {
		t.Errorf("the new fetch is %+v", ask)
	}
}
