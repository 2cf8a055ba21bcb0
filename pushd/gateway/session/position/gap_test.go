package position_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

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
