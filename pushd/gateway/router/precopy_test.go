package router

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// publishToGroup adds a message to a group's log, and makes it the last value.
func (b *bench) publishToGroup(group string, n int) {
	b.Logs.Groups.Open(group, true)
	msg, _ := b.Logs.Groups.Of([]byte(group)).Append(b.message(fmt.Sprint(n), 0), uint64(n), func(int) bool { return false })
	b.msgs.Release(msg)
	b.Retained.Set(retained.Value{Group: group, Tail: fmt.Append(nil, n), Expires: time.UnixMilli(1 << 42)})
}

// groupLogs returns the first position and the messages of each log.
func (b *bench) groupLogs() map[string][]string {
	logs := map[string][]string{}
	for i := range 1000 {
		group := fmt.Sprint("g", i)
		if !b.Logs.Groups.Of([]byte(group)).Exists() {
			continue
		}
		logs[group] = nil
		l := b.Logs.Groups.Of([]byte(group))
		place, position, ok := l.Start(0)
		if !ok {
			continue
		}
		logs[group] = []string{position.String()}
		l.Read(&place, func(msg slab.Ref, _ recent.Index, _ recent.Position) bool {
			logs[group] = append(logs[group], string(b.msgs.Tail(msg)))
			b.msgs.Release(msg)
			return true
		})
	}
	return logs
}

func (h *telling) wantSameGroups(t *testing.T) {
	t.Helper()
	if got, want := h.heir.groupLogs(), h.old.groupLogs(); !reflect.DeepEqual(got, want) {
		t.Fatalf("the new process has the logs %v, want %v", got, want)
	}
	if !reflect.DeepEqual(h.heir.Retained.All(), h.old.Retained.All()) {
		t.Fatal("the new process has other last values, or another eviction order")
	}
}

func TestPrecopySendsOnlyChangedGroups(t *testing.T) {
	old := newBench(t, 4000)
	for i := range 1000 {
		old.publishToGroup(fmt.Sprint("g", i), i)
	}
	to := tell(t, old)
	to.settled(t, to.Rest())
	to.wantSameGroups(t)
	old.publishToGroup("g7", 1000)
	sent, err := to.Changes(handover.Unpaced)
	to.settled(t, err)
	if sent != 2 {
		t.Errorf("the second round sent %d records, want one log and one value", sent)
	}
	to.wantSameGroups(t)
}

func TestPrecopyFollowsEveryChangeOfGroups(t *testing.T) {
	old := newBench(t, 4000, "retain.bytes_max", "2000", "replay.group_messages_max", "3")
	to := tell(t, old)
	random := rand.New(rand.NewPCG(1, 2))
	change := func(count int) {
		for range count {
			group := fmt.Sprint("g", random.IntN(20))
			switch random.IntN(10) {
			case 0:
				if log := old.Logs.Groups.Of([]byte(group)); log.Exists() {
					log.Leave()
					log.Erase(false)
				}
			case 1:
				old.Logs.Groups.Of([]byte(group)).Interrupt()
			case 2:
				old.Logs.Groups.Open(group, true)
			case 3:
				old.Logs.Expire()
			case 4:
				old.Retained.Set(retained.Value{Group: group, Expires: time.UnixMilli(1 << 42)})
			default:
				old.publishToGroup(group, random.Int())
			}
		}
	}
	for range 100 {
		change(5)
		_, err := to.Changes(func(handover.Work) { change(random.IntN(2)) })
		to.settled(t, errors.Join(err, to.Rest()))
		to.wantSameGroups(t)
	}
	change(20)
	to.settled(t, to.HandOver())
	to.wantSameGroups(t)
	if got, want := to.heir.Retained.Evicted(), old.Retained.Evicted(); got != want || want == 0 {
		t.Errorf("the new process counts %d evictions, want %d", got, want)
	}
}
