package position_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

func TestLossesInOneFanOutGiveOneGap(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u")
	for range 2 {
		r.Do(func() {
			r.Positions.LostOnce(r.Conns.Handle(1))
			r.Positions.LostOnce(r.Conns.Handle(1))
			r.Positions.ResetLost()
		})
		expectGap(r, c, true)
	}
}

func TestRewindGivesAGapOnlyAfterTheLoss(t *testing.T) {
	r, _ := lateRig(t, true)
	last := sessiontest.PositionOf("u", 200)
	c := r.WS("user=u&resume=1&last=" + last)
	r.Do(func() { r.Table.RewindMail(200) })
	last = expectGap(r, c, false)
	r.Do(func() { r.Table.RewindMail(199) })
	gap := c.ExpectType("gap")
	next, ok := wire.ParsePos(gap.Str("pos"))
	if gap.Str("after") != last || !ok || next.Stored > 199 || next.Groups > 199 {
		t.Errorf("gap %v, want one from %s to a position up to 199", gap, last)
	}
	expectGap(r, c, false)
}

func TestOnlyOneFileSendsGaps(t *testing.T) {
	parent, _ := filepath.Glob("../*.go")
	parts, _ := filepath.Glob("../*/*.go")
	gapFrame := regexp.MustCompile(`protocol\.(Group)?Gap\b`)
	var found []string
	for _, name := range append(parent, parts...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") && gapFrame.Match(text) {
			found = append(found, name)
		}
	}
	if !slices.Equal(found, []string{"../position/gap.go"}) {
		t.Errorf("gap frames are built in %v: report the event to package position instead", found)
	}
}

func TestRemovalEndsAPoll(t *testing.T) {
	r := sessiontest.New(t)
	c := r.Raw()
	c.Ask("user=u&group=room")
	r.Eventually("the poll waits", r.Waiting(1))
	h := r.Node.Router.Sessions("u")[0]
	r.Do(func() {
		_, _ = r.Table.Move(h, "room", false)
		if !r.Conns.At(h).Is(conn.FlagAnswer) {
			t.Error("the poll waits for its timeout")
		}
	})
	if frames, _ := c.Answer(); len(frames) != 2 || frames[0].Str("reason") != "removed" || frames[1].Str("pos") == "" {
		t.Errorf("got %v, want the removal and a position without the group", frames)
	}
}

// unfollowedStore is a store whose users follow no group.
type unfollowedStore struct{ sessiontest.FollowsStore }

func (unfollowedStore) Follows(string) []string { return nil }

func TestPositionFromOutsideAllGroups(t *testing.T) {
	f := func(query string, wantGap bool) {
		t.Helper()
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = unfollowedStore{} })
		c := r.WS("user=u&resume=1&subscribe=room&last=test1-0-100" + query)
		if gap := c.Hello.Str("pos") == ""; gap != wantGap { // a gap takes the position from the hello
			t.Errorf("%q: gap is %t, want %t", query, gap, wantGap)
		}
	}
	f("", true)
	f("&joining=1", false)
	f("&joining=1&group=team", true)
}
