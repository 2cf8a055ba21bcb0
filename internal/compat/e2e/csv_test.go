//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// csvCommands are the commands that report something about a running node, with their arguments.
const csvCommands = `stats, top --by out, closed, nodes, version, user ann, timeline, status, store, inbox, inbox ann, job list,
	knob list, knob get conns.max, knob explain conns.max, knob history, knob freezes, knob diff, knob rollout,
	keeper status, keeper tokens, keeper audit, keeper limits, config, shards, rec status, rec fields, rec show --from -1m, rec export --from -1m,
	top tokens, top users, check, message a1, tee status, doctor, send ann 1, broadcast 1`

// TestCSVKeepsEveryColumn also compares the columns whose names come from the data, so both nodes get the same history.
func TestCSVKeepsEveryColumn(t *testing.T) {
	t.Parallel()
	released, current := csvHeaders(t, testrelease.Programs(t, testrelease.Latest)), csvHeaders(t, bin)
	for command, was := range released {
		if found := was.differences(current[command]); len(found) > 0 {
			t.Errorf("pushctl %s -o csv: %s", command, strings.Join(found, "; "))
		}
	}
}

func csvHeaders(t *testing.T, programs string) map[string]columns {
	r := &runner{Node: testprogram.Start(t, programs, "", storeFlags...), programs: programs}
	r.Dial("user=ann")
	r.Dial("user=bob").Close()
	r.Store(`"user":"ann"`, "a1", "1")
	r.Eventually("the recorder has a rate, and the keeper lists the node", func() bool {
		recorded, _ := r.Ctl(programs, "rec", "show", "--from", "-1m", "-o", "json")
		nodes, _ := r.Ctl(programs, "nodes", "-o", "json")
		return strings.Contains(recorded, "delivered") && strings.Contains(nodes, "gw-1")
	})
	r.Eventually("the node has assessed the impact", func() bool { return strings.Contains(r.Get("/v1/stats"), `"reported":{`) })
	r.Call("POST", "/v1/jobs", `{"users":["ann"],"data":1,"rate":1}`)
	r.pushctl(strings.Fields("knob set queue.messages_max 512 --plan all --soak 0s"))
	r.pushctl(strings.Fields("knob freeze conns.max --why test"))
	r.pushctl(strings.Fields("keeper tokens add reader --role read"))
	headers := map[string]columns{}
	for command := range strings.SplitSeq(csvCommands, ",") {
		headers[strings.TrimSpace(command)] = r.pushctl(strings.Fields(command + " -o csv"))["csv"].(columns)
	}
	return headers
}
