package position_test

import (
	"bufio"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// positionPoller is a member of the group "team" that keeps all positions, or only its own if that map is nil.
type positionPoller struct {
	*sessiontest.Raw
	last      string
	positions map[string]string
}

// expect polls until it has as many messages and gaps as it wants, and at least once. Their order is ignored.
func (p *positionPoller) expect(seconds int, want ...string) {
	p.T.Helper()
	var got []string
	for first := true; first || len(got) < len(want); first = false {
		query := fmt.Sprintf("user=ann&group=team&poll=%d&last=%s", seconds, p.last)
		for group, position := range p.positions {
			query += "&gpos=" + group + "@" + position
		}
		p.Send("GET /connect?" + query + " HTTP/1.1\r\nHost: node\r\n\r\n")
		for lines := bufio.NewScanner(p.Response(200).Body); lines.Scan(); {
			f, _ := sessiontest.ParseFrame(lines.Bytes())
			p.last = cmp.Or(f.Str("pos"), p.last)
			if f["gpos"] != nil && p.positions != nil {
				p.positions[f.Str("group")] = f.Str("gpos")
			}
			if f["type"] == nil || f["type"] == "gap" {
				got = append(got, cmp.Or(f.Str("type"), strconv.Itoa(f.Num("data"))))
			}
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		p.T.Errorf("got %q, want %q", got, want)
	}
}

func TestPollsResumeBroadcastsAndAssignedGroups(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "replay.group_messages_max", "16")
	p := &positionPoller{Raw: r.Raw(), positions: map[string]string{"": ""}}
	p.expect(1)
	r.SendLogged("", 1)
	r.SendLogged("team", 2)
	p.expect(300, "1", "2")

	// Unknown positions share one gap.
	p.positions = map[string]string{"": "0000000000000001", "team": "0000000000000002"}
	p.expect(300, "gap")
	r.SendLogged("", 3)
	p.expect(300, "3")

	// A position grants no membership.
	member := r.Stream("user=bob&subscribe=staff", "")
	p.positions["staff"] = member.ExpectType("position").Str("gpos")
	r.SendLogged("staff", 4)
	p.expect(1)
	if p.positions["staff"] != "" {
		t.Error("the position in another group was not withdrawn")
	}
}

func TestGapEndsAPoll(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "replay.group_messages_max", "0")
	p := &positionPoller{Raw: r.Raw()}
	p.expect(1)
	r.SendLogged("team", 1)
	p.expect(300, "gap") // the connection's deadline is shorter
}

func TestSubscriptionResumesFromAPositionInTheOtherParameter(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	position := r.Stream("user=bob&subscribe=room", "").ExpectType("position").Str("gpos")
	r.SendLogged("room", 1)
	e := &eventSource{Client: r.WS("user=ann&resume=1&gaps=lost&gpos=@&subscribe=room&gpos=room@" + position)}
	e.expect("1")
}
