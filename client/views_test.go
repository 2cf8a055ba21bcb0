package client

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
)

const storedGap = `{"type":"gap","reason":"replay","after":"e-0-1-1"}`

// historyRoom is a subscription with History, and the node's side of it.
type historyRoom struct {
	recorder
	line  *end
	lines int            // that were stored
	own   map[int]string // the except of some lines
	kept  int            // the store keeps so many
}

func openHistoryRoom(w *world, kept int) *historyRoom {
	r := &historyRoom{line: w.line(), lines: 1, kept: kept}
	r.line.hello("")
	o := r.options("")
	note := o.OnMessage
	o.History = true
	o.OnMessage = func(ctx context.Context, m Message) error {
		if m.StoreSeq == 0 {
			return nil
		}
		return note(ctx, m)
	}
	w.Subscribe("room", o)
	r.line.answer()
	r.serve()
	return r
}

// serve answers the requests for the history.
func (r *historyRoom) serve() {
	for _, text := range r.line.commands() {
		var c command
		json.Unmarshal([]byte(text), &c)
		first := max(int(c.After), r.lines-r.kept) + 1
		var messages []string
		for seq := first; seq <= r.lines; seq++ {
			messages = append(messages, fmt.Sprintf(`{"seq":%d,"data":%d,"except":%q}`, seq, seq, r.own[seq]))
		}
		r.line.say(fmt.Sprintf(`{"type":"history","ref":%d,"messages":[%s],"missed":%t}`, c.Ref, strings.Join(messages, ","), first > int(c.After)+1))
	}
}

func (r *historyRoom) sendLive(first int) {
	for seq := first; seq <= r.lines; seq++ {
		r.line.say(fmt.Sprintf(`{"group":"room","store_seq":%d,"data":%d}`, seq, seq))
	}
}

func TestHistoryOmitsOwnLinesAfterAGap(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		r := openHistoryRoom(w, 100)
		r.lines, r.own = 4, map[int]string{2: w.ID(), 3: "another/client"}
		r.line.say(storedGap)
		r.serve()
		same(t, r.all(), "1", "3", "4")
	})
}

func TestHistoryHidesOnlyAGapThatItFills(t *testing.T) {
	f := func(gap string, kept int, want ...string) {
		t.Helper()
		inWorld(t, Options{}, func(w *world) {
			r := openHistoryRoom(w, kept)
			r.lines = 3
			r.line.say(gap)
			r.serve()
			same(t, r.all(), want...)
		})
	}
	f(`{"type":"gap","reason":"replay","group":"room"}`, 100, "1", "2", "3", "replay")
	f(`{"type":"gap","reason":"overflow"}`, 100, "1", "2", "3", "overflow")
	f(storedGap, 100, "1", "2", "3")
	f(storedGap, 1, "1", "3", "replay")
}

func TestHistoryGivesEachLineOnce(t *testing.T) {
	f := func(kept, before, ordinary, missed int) {
		t.Helper()
		inWorld(t, Options{}, func(w *world) {
			r := openHistoryRoom(w, kept)
			r.lines += before
			r.sendLive(2)
			for n := range ordinary {
				r.line.say(fmt.Sprintf(`{"group":"room","id":"typing-%d","data":0}`, n))
			}
			r.lines += missed
			r.line.say(storedGap)
			r.serve()
			r.sendLive(before + 2)
			var want []string
			for seq := range r.lines {
				want = append(want, strconv.Itoa(seq+1))
			}
			same(t, r.all(), want...)
		})
	}
	f(100, 5, 1000, 1)
	f(100, 500, 0, 1)
	f(5000, 1500, 0, 1500)
}

func TestHistoryStaysInOrderAfterARemoval(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		r := openHistoryRoom(w, 100)
		r.line.say(`{"type":"gap","reason":"removed","group":"room"}`)
		r.serve()
		r.lines = 3
		r.sendLive(3)
		r.serve()
		same(t, r.all(), "1", "removed", "2", "3", "groups")
	})
}

func TestRestoreRepeatsNoLineOfALongRoom(t *testing.T) {
	const lines, restoredFrom = seenMax + 200, 5000
	inWorld(t, Options{OnMessage: func(context.Context, Message) error { return nil }}, func(w *world) {
		l, got := w.line(), 0
		l.hello("")
		w.Subscribe("room", SubscriptionOptions{History: true, OnMessage: func(context.Context, Message) error { got++; return nil }})
		l.answer()
		serve := func(firstSeq, count int) {
			var c command
			json.Unmarshal([]byte(l.commands()[0]), &c)
			var messages []string
			for i := range count {
				messages = append(messages, fmt.Sprintf(`{"seq":%d,"id":"m%d","time":%d,"data":0}`, firstSeq+i, i, 1+i/7))
			}
			l.say(fmt.Sprintf(`{"type":"history","ref":%d,"messages":[%s]}`, c.Ref, strings.Join(messages, ",")))
		}
		serve(1, lines)
		l.say(storedGap)
		serve(restoredFrom, lines+1)
		if got != lines+1 {
			t.Errorf("got %d lines, want %d", got, lines+1)
		}
	})
}
