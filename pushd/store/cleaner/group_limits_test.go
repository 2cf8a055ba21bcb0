//go:build integration

package cleaner_test

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// limited is a node whose limits of groups can change.
type limited struct {
	*inboxtest.Node
	limits atomic.Value
}

// eachKindOfStore runs a test on an embedded and on an external server.
func eachKindOfStore(t *testing.T, test func(x *limited), knobs ...string) {
	for name, external := range map[string]bool{"embedded": false, "external": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := &limited{}
			x.limits.Store(grouppolicy.Limits(""))
			x.Node = inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) {
				c.Streams.Knobs.Groups = func() grouppolicy.Limits { return x.limits.Load().(grouppolicy.Limits) }
				c.Streams.External, c.CountsExpired, c.Provision.Fleet = external, func() bool { return true }, func() []string { return []string{"fleet"} }
				if !external {
					c.Copy = readcopy.Config{Dir: filepath.Join(t.TempDir(), "copy")}
				}
			}, knobs...)
			test(x)
		})
	}
}

func (x *limited) set(limits grouppolicy.Limits) {
	x.T.Helper()
	x.limits.Store(limits)
	x.Await("the limits", func() bool {
		l := provision.CountLimitOf(x.Log.Info())
		return l.Grouped != nil && l.Grouped.Now.Groups == limits
	})
}

// fill returns the position before the messages.
func (x *limited) fill(group string, from, to int) (before uint64) {
	before = x.Last()
	for i := from; i <= to; i++ {
		x.StoreToGroup(group, fmt.Sprint(i))
	}
	return before
}

func (x *limited) look(group string, after uint64) (texts string, missed bool) {
	x.T.Helper()
	got, err := x.Backlog.Look(x.T.Context(), store.Ask{To: group, Group: true, After: after})
	if err != nil {
		x.T.Fatal(err)
	}
	return strings.Join(inboxtest.Texts(got), " "), got.Missed
}

func (x *limited) expect(group string, after uint64, want string, wantMissed bool) {
	x.T.Helper()
	if got, missed := x.look(group, after); got != want || missed != wantMissed {
		x.T.Errorf("%s has %q with the gap %t, want %q with %t", group, got, missed, want, wantMissed)
	}
	newest, err := x.Backlog.Look(x.T.Context(), store.Ask{To: group, Group: true, Before: math.MaxUint64, Count: 30})
	if err != nil || strings.Join(inboxtest.Texts(newest), " ") != want {
		x.T.Errorf("the newest page of %s is %+v, %v, want %q", group, newest, err, want)
	}
}

func (x *limited) refuses(limits grouppolicy.Limits, deleted int64) {
	x.T.Helper()
	err := x.Provisioner.Preflight(x.T.Context(), map[string]string{streams.GroupsKnob: string(limits)})
	if loss, ok := errors.AsType[*provision.LossError](err); !ok || loss.Deleted != deleted {
		x.T.Errorf("the limits %q give %v, want a loss of %d", limits, err, deleted)
	}
}

func TestEachGroupHasItsOwnCount(t *testing.T) {
	t.Parallel()
	eachKindOfStore(t, func(x *limited) {
		x.StoreToGroup("first", "so that positions are not 0")
		early := x.fill("a:chat:early", 1, 5)
		x.set("*:chat:*\t8\t0\ntiny\t1\t0\n")
		x.fill("a:chat:early", 6, 7)
		chat, other, tiny := x.fill("a:chat:1", 1, 8), x.fill("other", 1, 8), x.fill("tiny", 1, 8)
		x.Fill(8, func(int) string { return "a:chat:1" }) // a user
		check := func() {
			x.expect("a:chat:early", early, "3 4 5 6 7", true) // the higher limit brings nothing back
			x.expect("a:chat:early", early+2, "3 4 5 6 7", false)
			x.expect("a:chat:1", chat, "1 2 3 4 5 6 7 8", false)
			x.expect("other", other, "6 7 8", true)
			x.expect("tiny", tiny, "8", true)
			x.expect("tiny", tiny+7, "8", false)
			if got := inboxtest.Texts(x.Fetch("a:chat:1", 0)); !slices.Equal(got, []string{"5", "6", "7"}) {
				x.T.Errorf("the user has %q", got)
			}
		}
		check()
		x.Await("the cleaner", func() bool {
			return x.Cleaner.Clean(x.T.Context()) == nil && x.Log.Info().State.Msgs == 1+6+8+4+2+4
		})
		check()

		x.refuses("", 5+3)
		x.refuses("*:chat:*\t7\t0\n", 1)
		x.limits.Store(grouppolicy.Limits("")) // as if the check had been skipped
		x.Await("the refusal", func() bool { return x.Provisioner.PendingRetention() != nil })
		check()
	}, "inbox.messages_max", "3")
}

func TestEachGroupHasItsOwnAge(t *testing.T) {
	t.Parallel()
	eachKindOfStore(t, func(x *limited) {
		x.set("brief\t0\t1\nlong\t0\t7776000\n")
		x.StoreToGroup("first", "so that positions are not 0")
		long, brief := x.fill("long", 1, 3), x.fill("brief", 1, 4)
		if age := x.Log.Info().Config.MaxAge.Hours(); age != 90*24 {
			x.T.Errorf("the server keeps messages for %v hours", age)
		}
		x.Await("the expiry", func() bool {
			texts, _ := x.look("brief", brief)
			return texts == ""
		})
		x.expect("brief", brief, "", true)
		x.Await("the cleaner", func() bool {
			return x.Cleaner.CleanExpired(x.T.Context()) == nil && x.Log.Info().State.Msgs == 1+3+1
		})
		x.refuses("brief\t0\t1\nlong\t0\t1\n", 3)

		x.set("long\t0\t7776000\n")
		x.fill("brief", 5, 5)
		x.expect("brief", brief, "5", true) // the higher age brings nothing back
		x.expect("brief", brief+4, "5", false)
		x.expect("long", long, "1 2 3", false)
	})
}
