package position_test

import (
	"bufio"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// publishLogged sends a message to a group or to everyone, as the broker does.
func publishLogged(r *sessiontest.Rig, group string, data int) {
	msg, route := r.Node.Router.SendLogged([]byte(group), r.Message(strconv.Itoa(data), slab.Meta{}), uint64(data))
	item := reactor.Item{Kind: reactor.KindGroup, H: reactor.ToGroup(route.Group, uint32(route.Tag)), Msg: msg, Pos: route.Place}
	if route.Everyone {
		item.Kind = reactor.KindAll
	}
	if !route.On.Has(0) || r.Loop.Post([]reactor.Item{item}) == 0 {
		r.Node.Messages.Release(msg)
	}
}

// positionPoller is a member of the group "team" that keeps all positions.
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
			if f["gpos"] != nil {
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
	publishLogged(r, "", 1)
	publishLogged(r, "team", 2)
	p.expect(300, "1", "2")

	// Unknown positions share one gap.
	p.positions = map[string]string{"": "0000000000000001", "team": "0000000000000002"}
	p.expect(300, "gap")
	publishLogged(r, "", 3)
	p.expect(300, "3")

	// A position grants no membership.
	member := r.Stream("user=bob&subscribe=staff", "")
	p.positions["staff"] = member.ExpectType("position").Str("gpos")
	publishLogged(r, "staff", 4)
	p.expect(1)
	if p.positions["staff"] != "" {
		t.Error("the position in another group was not withdrawn")
	}
}

func TestGapEndsAPoll(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	p := &positionPoller{Raw: r.Raw()}
	p.expect(1)
	publishLogged(r, "team", 1)
	p.expect(300, "gap") // the connection's deadline is shorter
}
