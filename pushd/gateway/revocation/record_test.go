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
		give(t, r, Tokens("changed"), 0)
		give(t, r, Erasure("erased"), 0)
		give(t, r, Removal("removed", "room"), time.Hour)
		f("banned", 0, ErrBarred, ErrBarred)
		f("out", 7, ErrLoginEnded, ErrLoginEnded)
		f("out", 8, nil, nil)
		f("changed", 0, ErrRevoked, nil)
		f("erased", 0, ErrRevoked, nil)
		f("removed", 0, nil, nil)

		time.Sleep(30 * 24 * time.Hour)
		r.Sweep()
		f("banned", 0, ErrRevoked, nil)
		f("out", 7, ErrLoginEnded, nil)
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
		if r.Adopt(removal) || r.Groups("ann") != nil || r.count.Load() != 1 {
			t.Errorf("after orders.ttl: %+v", r.Select(func(*Entry) bool { return true }))
		}
	})
}

func TestApplicationsAndLogoutsHaveTheirOwnQuotas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t, "", "orders.max", "1", "tokens.lifetime_max", "1m")
		f := func(e Entry, want error, full ...string) {
			t.Helper()
			if err := r.Give(&e, time.Minute); err != want || !slices.Equal(r.FullQuotas(), full) {
				t.Errorf("%+v: got %v and %q, want %v and %q", e, err, r.FullQuotas(), want, full)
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
		f(Ban("undeclared:ann"), ErrFull, "bans and membership overrides", logouts)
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
		e := []Entry{Ban(user), Ban(user).Lift(), Tokens(user), Erasure(user), Removal(user, "g"), Addition(user, "g")}[random.IntN(6)]
		e.Stamp = now + random.Int64N(20)
		entries = append(entries, e)
	}
	a, b := open(t, ""), open(t, "")
	for _, r := range []*Record{a, b} {
		random.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
		for _, e := range entries {
			r.Adopt(e)
		}
	}
	if !a.Any() || !slices.Equal(a.Digests(), b.Digests()) {
		t.Errorf("the records differ, with %d and %d entries", a.count.Load(), b.count.Load())
	}
}

func TestCopyOfAnOlderNodeLiftsNothing(t *testing.T) {
	a, b := open(t, ""), open(t, "")
	e := give(t, a, Removal("ann", "staff"), 0)
	relayed := Order{User: e.User, Group: e.Subject, Stamp: e.Stamp}
	a.AdoptOrder(relayed)
	b.AdoptOrder(relayed)
	b.AdoptOrder(e.Order())
	b.AdoptOrder(Order{User: "bob", Left: time.Hour, Stamp: e.Stamp})
	for _, r := range []*Record{a, b} {
		if _, removed := r.Removal("ann", "staff"); !removed {
			t.Error("the removal is lifted")
		}
	}
	if b.BarredFor("bob") == 0 {
		t.Error("the older node's ban is not in force")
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
	edit(func(text string) string { return strings.Replace(text, header, headerPrefix+"2\n", 1) })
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
		open(t, "").Adopt(e)
	})
}
