package tee

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/fleetfile"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// fileTrial is the part of the fleet's file that an experiment tries.
type fileTrial struct {
	set     []experiment.Setting
	untried []string // each change with its reason
	unread  bool     // see fleetfile.Plan
}

// planFiles compares the files of --file with the fleet, for the mirrored node. It reads no secret.
func (t *teeing) planFiles() (*fileTrial, error) {
	c := t.c
	if !c.IsSet("file") {
		if c.IsSet("prune") {
			return nil, app.Usagef("--prune applies only to a file: add --file FILE, or remove it")
		}
		return nil, nil
	}
	if c.IsSet("set") || c.IsSet("sweep") {
		return nil, app.Usagef("--file cannot be combined with --set or --sweep: put the values into a further file")
	}
	want, err := fleetfile.Load(c.StringSlice("file"), t.In)
	if err != nil {
		return nil, err
	}
	node := "" // a recording gets the values of the scope fleet
	if !c.Args().Present() {
		if _, node, err = t.named("from", "no production node given"); err != nil {
			return nil, err
		}
	}
	f, err := t.Env.Fleet(c)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	state, err := fleetfile.Read(c.Context, f.Client, f.Read)
	if err != nil {
		return nil, f.Advised(c.Context, fmt.Errorf("read the fleet's configuration: %w", err))
	}
	if node != "" && !slices.ContainsFunc(state.Nodes, func(n keeperapi.NodeInfo) bool { return n.ID == node }) {
		return nil, fmt.Errorf("the keepers do not know the node %s: name those of its fleet with --keeper", node)
	}
	plan, err := fleetfile.Compare(state, want, fleetfile.Options{Prune: c.Bool("prune"), Now: t.Now()})
	if err != nil {
		return nil, err
	}
	trial := trialOf(plan, state, node)
	t.notes = append(t.notes, trial.notes()...)
	if len(trial.set) == 0 {
		for _, note := range t.notes {
			fmt.Fprintln(t.Err, table.Safe(note))
		}
		return nil, app.Partial(errors.New("the file changes nothing that a shadow can try: roll it out in steps with pushctl apply --plan"))
	}
	return trial, nil
}

func trialOf(plan *fleetfile.Plan, state *fleetfile.State, node string) *fileTrial {
	trial, values := &fileTrial{unread: plan.Unread}, plan.On(node)
	skip := func(place, why string) { trial.untried = append(trial.untried, place+", because "+why) }
	for _, change := range plan.Items {
		skip(fleetfile.Place(change.Scope, change.Item.Knob()), "a shadow has no items or start settings of the fleet")
	}
	for _, a := range plan.Knobs {
		if _, changes := values[a.Knob]; !changes || !state.Covers(a.Scope, node) {
			skip(fleetfile.Place(a.Scope, a.Knob), "the mirrored node's value stays the same")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		declared := slices.ContainsFunc(state.Knobs, func(k keeperapi.KnobInfo) bool { return k.Name == name && k.Nodes > 0 })
		switch lacks := experiment.ShadowLacks(name); {
		case !declared:
			skip(name, "its application does not exist yet")
		case lacks != "":
			skip(name, "a shadow lacks "+lacks)
		default:
			trial.set = append(trial.set, experiment.Setting{Name: name, Value: values[name]})
		}
	}
	for _, token := range plan.Tokens {
		skip("the token "+token.Name, "a shadow gets no requests of back ends")
	}
	return trial
}

func (f *fileTrial) notes() (notes []string) {
	for _, change := range f.untried {
		notes = append(notes, "not tried: "+change)
	}
	if f.unread {
		notes = append(notes, "not compared: the contents of the file's references, and API tokens unless you are an admin")
	}
	return notes
}

// applyCommand returns the command that rolls the files out.
func (t *teeing) applyCommand() string {
	words := []string{"pushctl apply"}
	for _, name := range t.c.StringSlice("file") {
		words = append(words, app.Quoted(name))
	}
	if t.c.Bool("prune") {
		words = append(words, "--prune")
	}
	return strings.Join(append(words, "--plan 1,10%,all"), " ")
}
