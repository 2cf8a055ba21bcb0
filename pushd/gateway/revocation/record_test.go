package revocation

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
)

func open(t testing.TB, path string, knobs ...string) *Record {
	t.Helper()
	reg := knob.NewRegistry()
	c := Config{Knobs: NewKnobs(reg), Apps: apps.New(reg, []string{"shop", "chat"}), Path: path, Log: slog.New(slog.DiscardHandler)}
	for pair := range slices.Chunk(knobs, 2) {
		if _, err := reg.Set(pair[0], pair[1], "test", ""); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.file.close)
	return r
}

func give(t testing.TB, r *Record, e Entry, lasts time.Duration) Entry {
	t.Helper()
	if err := errors.Join(r.Give(&e, lasts), r.Sync()); err != nil {
		t.Fatal(err)
	}
	return e
}

func TestEarlierTokensStayRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t, "")
		old := time.Now().UnixMicro() - 1
		f := func(user string, login push.Login, ofOld, ofNew error) {
			t.Helper()
			got := []error{r.Check(user, login, 0), r.Check(user, login, old), r.Check(user, login, time.Now().UnixMicro())}
			if want := []error{ofOld, ofOld, ofNew}; !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", user, got, want)
			}
		}
		give(t, r, Ban("banned"), time.Hour)
		give(t, r, Logout("out", 7), time.Hour)
		give(t, r, Logout("out", 9), longLogout)
		give(t, r, ErasureOfPrefix("acme:"), 0)
		give(t, r, Tokens("changed"), 0)
		give(t, r, Erasure("erased"), 0)
		give(t, r, Removal("removed", "room"), time.Hour)
		f("banned", 0, ErrBarred, ErrBarred)
		f("out", 7, ErrLoginEnded, ErrLoginEnded)
		f("out", 8, nil, nil)
		f("changed", 0, ErrRevoked, nil)
		f("erased", 0, ErrRevoked, nil)
		f("acme:ann", 0, ErrRevoked, nil)
		f("acme", 0, nil, nil)
		f("removed", 0, nil, nil)

		time.Sleep(30 * 24 * time.Hour)
		r.Sweep()
		if got := r.Check("banned", 0, old); got != ErrRevoked || r.Check("banned", 0, 0) != nil {
			t.Errorf("after a ban, an earlier token gets %v, and a token without iat gets %v", got, r.Check("banned", 0, 0))
		}
		f("out", 7, nil, nil) // its tokens have expired
		f("out", 9, ErrLoginEnded, nil)
		give(t, r, Ban("banned").Lift(), 0)
		give(t, r, Tokens("erased").Lift(), 0)
		f("banned", 0, nil, nil)
		f("erased", 0, ErrRevoked, nil) // an erasure cannot be lifted

		time.Sleep(31 * 24 * time.Hour) // no token from before the entries is accepted any more
		if r.Sweep(); r.Any() {
			t.Errorf("entries are left: %+v", r.Select(func(*Entry) bool { return true }))
		}
	})
}

func TestAdditionEndsButKeepsARemovalLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t, "")
		removal := give(t, r, Removal("ann", "staff"), time.Hour)
		give(t, r, Addition("ann", "staff"), time.Hour)
		give(t, r, Addition("ann", "news"), time.Hour)
		if got := r.Groups("ann"); !slices.Equal(got, []string{"news", "staff"}) {
			t.Errorf("ann is in %q", got)
		}
		time.Sleep(2 * time.Hour)
		r.Sweep()
		if r.Adopt(removal) || r.Groups("ann") != nil || r.count.Load() != 2 || r.Interrupted("ann", "staff") != removal.Stamp {
			t.Errorf("after orders.ttl: %+v", r.Select(func(*Entry) bool { return true }))
		}
	})
}

func TestCopyOfALiftHasTheLatestRemovalInAnyOrder(t *testing.T) {
	ahead := open(t, "")
	first := give(t, ahead, Removal("ann", "staff"), 0)
	give(t, ahead, first.Lift(), 0)
	second := give(t, ahead, Removal("ann", "staff"), 0)
	give(t, ahead, second.Lift(), 0)
	entries := ahead.Select(func(*Entry) bool { return true })
	for range 2 {
		behind := open(t, "")
		behind.Adopt(first)
		slices.Reverse(entries)
		for _, e := range entries {
			behind.Adopt(e)
		}
		if got := behind.Interrupted("ann", "staff"); got != second.Stamp || !slices.Equal(behind.Digests(), ahead.Digests()) {
			t.Errorf("the removal is from %d, want %d", got, second.Stamp)
		}
	}
}

func TestApplicationsAndCallsHaveTheirOwnQuotas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t, "", "orders.max", "1", "tokens.lifetime_max", "1m")
		f := func(e Entry, want error, full ...string) {
			t.Helper()
			err := r.Give(&e, time.Minute)
			if got, _ := r.FullQuotas(); err != want || !slices.Equal(got, full) {
				t.Errorf("%+v: got %v and %q, want %v and %q", e, err, got, want, full)
			}
		}
		const logouts = "logouts of shop"
		f(Logout("shop:ann", 1), nil)
		f(Logout("shop:bob", 1), ErrFull, logouts)
		f(Ban("shop:bob"), nil, logouts)
		f(Ban("shop:bob"), nil, logouts) // an entry can always be replaced
		f(Logout("chat:ann", 1), nil, logouts)
		f(Removal("ann", "chat:staff"), nil, logouts)
		f(Ban("ann"), nil, logouts)
		for _, e := range []Entry{Addition("cy", "g"), Removal("dee", "g"), Logout("ann", 1), Tokens("ann"), Unfollow("ann", "g"), DeletionOfAll(true, "g"), Erasure("eli")} {
			f(e, nil, logouts)
		}
		f(Ban("undeclared:ann"), ErrFull, "bans", logouts)
		time.Sleep(15 * time.Minute)
		f(Ban("shop:cy"), nil) // the problems end when the entries have expired
		f(Logout("shop:bob", 1), nil)
	})
}

func TestRecordsConvergeInAnyOrder(t *testing.T) {
	random, now := rand.New(rand.NewPCG(1, 2)), time.Now().UnixMicro()
	var entries []Entry
	for range 500 {
		user := fmt.Sprint(random.IntN(20))
		e := []Entry{Ban(user), Ban(user).Lift(), Tokens(user), Erasure(user), Removal(user, "g"), Addition(user, "g"), ErasureOfPrefix(user)}[random.IntN(7)]
		e.Stamp = now + random.Int64N(20)
		entries = append(entries, e)
	}
	a, b := open(t, ""), open(t, "")
	for _, r := range []*Record{a, b} {
		random.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
		for _, e := range entries {
			r.Adopt(e)
		}
		if err := r.Sync(); err != nil {
			t.Fatal(err)
		}
	}
	if !a.Any() || !slices.Equal(a.Digests(), b.Digests()) {
		t.Errorf("the records differ, with %d and %d entries", a.count.Load(), b.count.Load())
	}
}

func TestRoutineEntriesLeaveMemoryForUrgentOnes(t *testing.T) {
	r := open(t, "")
	r.config.MemoryLimit = 8 << 20
	fill := func(entry func(name string) Entry) (given int) {
		for r.Give(new(entry(fmt.Sprint(r.Len()))), time.Hour) == nil {
			given++
		}
		return given
	}
	logouts := fill(func(name string) Entry { return Logout(name, 1) })
	deletions := fill(func(name string) Entry { return DeletionOfID(true, "a room with a long name", name) })
	removals := fill(func(name string) Entry { return Removal(name, "room") })
	erasures := fill(Erasure)
	if _, byMemory := r.FullQuotas(); logouts < 5000 || deletions > 0 || removals < 5000 || erasures < 1000 || r.bytes > 1<<20 || !byMemory {
		t.Errorf("%d logouts, %d deletions, %d removals and %d erasures take %d bytes", logouts, deletions, removals, erasures, r.bytes)
	}
}

func TestUrgentEntriesFitBesideTooManyRoutineOnes(t *testing.T) {
	r := open(t, "")
	for i := range 30_000 {
		give(t, r, Logout(fmt.Sprint(i), 1), time.Hour)
	}
	r.config.MemoryLimit = r.bytes * memoryDivisor / 2 // the node has restarted with less memory
	if err := r.Give(new(Logout("ann", 1)), time.Hour); err != ErrFull {
		t.Errorf("a logout gives %v", err)
	}
	give(t, r, Removal("ann", "room"), 0)
	give(t, r, Erasure("bob"), 0)
}

func TestLiftedBanStaysLiftedAfterAnErasure(t *testing.T) {
	r := open(t, "")
	ban := give(t, r, Ban("ann"), time.Hour)
	give(t, r, ban.Lift(), 0)
	give(t, r, Erasure("ann"), 0)
	if r.Adopt(ban); r.BarredFor("ann") > 0 {
		t.Error("a node that has missed the lift has brought the ban back")
	}
}

func TestErasureOfSeveralUsersIsAllOrNothing(t *testing.T) {
	r := open(t, "", "orders.max", "2")
	if err := r.GiveAll([]Entry{Erasure("ann"), Erasure("bob"), Erasure("cy")}, 0); err != ErrFull || r.Any() {
		t.Errorf("got %v, and %d entries", err, r.Len())
	}
}

// Release 0.9.0 refuses every other version, so it cannot serve the users of an erased prefix after a rollback.
func TestErasedPrefixLeavesNoNameAndChangesTheVersion(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	r := open(t, path)
	f := func(version string, names int) {
		t.Helper()
		err := r.Compact()
		text, _ := os.ReadFile(path)
		if err != nil || !strings.HasPrefix(string(text), "pushfleet revocations "+version+"\n") || strings.Count(string(text), "acme:ann") != names {
			t.Errorf("%v, and the file:\n%s", err, text)
		}
	}
	give(t, r, Addition("acme:ann", "room"), time.Hour)
	f("1", 1)
	give(t, r, ErasureOfPrefix("acme:"), 0)
	f("2", 0)
	if again := open(t, path); again.ErasedAt("acme:bob") == 0 || r.Groups("acme:ann") != nil {
		t.Error("the erasure is not in force")
	}
}

func TestFileSurvivesCrashesAndASecondProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state", FileName)
	a, b := open(t, path), open(t, path)
	f := func(want ...string) {
		t.Helper()
		var got []string
		for _, e := range open(t, path).Select(func(e *Entry) bool { return e.Kind() != KindErasure }) {
			got = append(got, e.User)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("the file has %q, want %q", got, want)
		}
	}
	edit := func(change func(string) string) {
		text, _ := os.ReadFile(path)
		if err := os.WriteFile(path, []byte(change(string(text))), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	give(t, a, Tokens("ann"), 0)
	give(t, b, Tokens("bob\t\n"), 0)
	edit(func(text string) string { return text + strings.Repeat("torn", 50) })
	give(t, a, Tokens("cy"), 0)
	f("ann", "bob\t\n", "cy")

	give(t, b, Erasure("cy"), 0)
	if err := b.Compact(); err != nil {
		t.Fatal(err)
	}
	give(t, a, Tokens("dee"), 0)
	f("ann", "bob\t\n", "dee")
	if text, _ := os.ReadFile(path); strings.Contains(string(text), `"cy"`) {
		t.Errorf("the file names an erased user:\n%s", text)
	}

	edit(func(text string) string { return strings.Replace(text, `"ann"`, `"anx"`, 1) })
	f("bob\t\n", "dee")
	edit(func(text string) string { return strings.Replace(text, headerOf(1), headerOf(Format+1), 1) })
	if _, err := Open(a.config); err == nil {
		t.Error("a file of a later format is accepted")
	}
}

func TestFailedWriteIsRepeated(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	r := open(t, path)
	if err := errors.Join(os.Mkdir(path+".lock", 0o700), r.Give(new(Tokens("ann")), 0)); err != nil {
		t.Fatal(err)
	}
	if r.Sync() == nil || r.Sync() == nil || r.Failure() == nil {
		t.Error("a write that has failed counts as done")
	}
	if err := errors.Join(os.Remove(path+".lock"), r.Sync(), r.Failure()); err != nil || !open(t, path).Any() {
		t.Errorf("the entry is not saved: %v", err)
	}
}

func FuzzLine(f *testing.F) {
	f.Add(new(Logout("ann", 1)).AppendLine(nil))
	f.Fuzz(func(t *testing.T, line []byte) {
		e, ok := ParseLine(line)
		if again, _ := ParseLine(e.AppendLine(nil)); ok && again != e {
			t.Errorf("%+v became %+v", e, again)
		}
		if r := open(t, ""); r.Adopt(e) && r.Known(e).Stamp != e.Stamp {
			t.Errorf("%+v is not found", e)
		}
	})
}
