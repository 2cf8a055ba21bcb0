package router

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

const hourMS = 3_600_000

func TestPositionOfAUserOutlivesTheMessages(t *testing.T) {
	f := func(awayMS uint32, meanwhile func(*bench), wantGap bool) {
		t.Helper()
		b := newBench(t, 100)
		defer b.close()
		link := b.login(t, "u", 1, &replay.Resume{})
		_, pos, _ := b.publish("u", "seen", 0)
		b.Drop(h(1), link)
		for _, pause := range []uint32{hourMS, awayMS} {
			b.now += pause
			b.Expire(b.now)
		}
		meanwhile(b)
		q := &replay.Resume{HasPos: true, Epoch: true, After: pos}
		b.login(t, "u", 2, q)
		if q.Gap != wantGap || len(q.Messages) > 0 {
			t.Errorf("after %d ms: %+v", awayMS, q)
		}
	}
	f(23*hourMS, func(b *bench) { b.publish("other", "x", 0) }, false)
	f(25*hourMS, func(*bench) {}, true)
	f(hourMS, func(b *bench) { b.publish("u", "missed", 0) }, true)
	f(hourMS, func(b *bench) { b.Erase("u") }, true)
	f(hourMS, func(b *bench) { b.SetStandby(noStandby{}) }, true)
}

type noStandby struct{}

func (noStandby) Renumbered(bool, string)    {}
func (noStandby) Ended(bool, string, uint64) {}
func (noStandby) Erase(string)               {}

func TestPositionOfAGroupOutlivesItsLog(t *testing.T) {
	for _, missed := range []bool{false, true} {
		b := newBench(t, 100)
		open := func() grouplog.Position {
			index, _ := b.GroupJoin("g", 0)
			defer b.GroupLeave(index, 0)
			log := b.Logs.Open("g")
			log.Search(nil, func() {})
			_, head, _ := log.Start(log.Now(0).At)
			return head
		}
		before := open()
		b.now += hourMS
		b.Expire(b.now)
		if b.Logs.Len() != 0 {
			t.Fatal("the log has not ended")
		}
		if missed {
			msg, _ := b.SendLogged([]byte("g"), b.message("x", 0), 7)
			b.msgs.Release(msg)
		}
		if same := open() == before; same == missed {
			t.Errorf("with a missed message: %t, the position is the same: %t", missed, same)
		}
		b.close()
	}
}

func TestFormerDropsTheOldestPositionsAtItsLimit(t *testing.T) {
	var f former[int]
	for i := range 1000 {
		f.Put(fmt.Append(nil, i), i, 1)
		f.Expire(1, hourMS, 100)
	}
	_, oldest := f.Take([]byte("0"))
	if newest, _ := f.Take([]byte("999")); oldest || newest != 999 || f.Len() > 100 || f.Len() < 70 {
		t.Errorf("%d positions are left, with the oldest: %t", f.Len(), oldest)
	}
}
