package conns

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// closingNode closes a connection every second, counted from began. before can delay or fail a request.
func closingNode(name, reason string, began time.Time, before func(context.Context) error) feedNode {
	return feedNode{key: name, name: name, read: func(ctx context.Context, q pushdapi.FeedQuery) (*pushdapi.ClosedFeed, error) {
		if before != nil {
			err := before(ctx)
			if err != nil {
				return nil, err
			}
		}
		now := int(time.Since(began) / time.Second)
		page := &pushdapi.ClosedFeed{Cursor: strconv.Itoa(now)}
		after, err := strconv.Atoi(q.Cursor)
		for i := after + 1; err == nil && i <= now; i++ {
			page.Rows = append(page.Rows, pushdapi.ClosedRow{Reason: reason, At: began.Add(time.Duration(i) * time.Second)})
		}
		return page, nil
	}}
}

// followFor runs a feed, and returns the counts by event and node or reason, and the notes.
func followFor(t *testing.T, d time.Duration, n int, first, later feedFleet) (f *feed, counts map[string]uint64, notes string) {
	var out strings.Builder
	f, counts = newFeed(pushdapi.FeedQuery{N: n}, &out), map[string]uint64{}
	f.start(t.Context(), first)
	ctx, cancel := app.Within(t.Context(), d)
	defer cancel()
	err := f.run(ctx, func(context.Context) (feedFleet, error) { return later, nil }, func(entries []table.FeedEntry) error {
		for _, e := range entries {
			counts[e.Event+" "+e.Reason] += e.Count
			if late := time.Since(e.At); e.Node == "steady" && late > feedWaitMax {
				t.Errorf("an entry of the steady node is %s late", late)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return f, counts, out.String()
}

func TestFeedSurvivesTroubledNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		hangs := func(context.Context) error {
			if at := time.Since(began); at < 3*time.Second || at > 10*time.Second {
				return nil
			}
			time.Sleep(4200 * time.Millisecond)
			return errors.New("timed out")
		}
		first := feedFleet{absent: map[string]string{"late": "not running"},
			nodes: []feedNode{closingNode("steady", "slow", began, nil), closingNode("hung", "gone", began, hangs)}}
		later := feedFleet{nodes: []feedNode{closingNode("late", "auth", began, nil)}}
		f, counts, notes := followFor(t, 20300*time.Millisecond, 100, first, later)
		if joined := counts["closed auth"]; counts["closed slow"] != 20 || counts["closed gone"] != 20 || joined < 4 || joined > 5 || !f.incomplete {
			t.Errorf("counts %v, incomplete %v", counts, f.incomplete)
		}
		for _, want := range []string{"hung cannot take part: timed out", "hung now takes part",
			"late cannot take part: not running", "late now takes part"} {
			if strings.Count(notes, want) != 1 {
				t.Errorf("want %q once in:\n%s", want, notes)
			}
		}
	})
}

func TestFeedLimitsTheWholeFleet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := feedFleet{nodes: []feedNode{closingNode("steady", "slow", time.Now(), nil)}}
		for i := range 9 {
			fleet.nodes = append(fleet.nodes, closingNode(fmt.Sprint("gw-", i), "auth", time.Now(), nil))
		}
		f, counts, notes := followFor(t, 5300*time.Millisecond, 3, fleet, fleet)
		if fmt.Sprint(counts) != "map[closed auth:10 closed slow:5 skipped auth:35]" || notes != "" || f.incomplete {
			t.Errorf("counts %v, notes %q", counts, notes)
		}
	})
}
