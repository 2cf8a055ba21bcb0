//go:build integration

package fleet

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/urfave/cli/v2"
)

// What the help shows is what a node takes.
func TestExamplesAreTaken(t *testing.T) {
	n := testnode.Start(t, nil)
	tried := 0
	var look func(c *cli.Command)
	look = func(c *cli.Command) {
		for l := range strings.SplitSeq(c.Description, "\n") {
			words := strings.Fields(l)
			if len(words) < 5 || strings.Join(words[:3], " ") != "pushctl knob set" {
				continue
			}
			tried++
			if _, err := n.API.SetKnob(t.Context(), words[3], pushdapi.KnobSet{Value: words[4], DryRun: true}); err != nil {
				t.Errorf("%s\n%v", l, err)
			}
		}
		for _, s := range c.Subcommands {
			look(s)
		}
	}
	look(Knob(app.Blank()))
	if tried < 5 {
		t.Errorf("%d examples", tried)
	}
}
