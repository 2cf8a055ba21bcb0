package fleet

import (
	"context"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// knobWord is a knob as completion needs it.
type knobWord struct {
	name, text string
	values     []string
}

// knobsInReach asks the keepers, or a node where there is none.
func knobsInReach(t *app.Typing) []knobWord {
	var out []knobWord
	ks, err := app.AskFleet(t, (*keeperapi.Client).Knobs)
	if err != nil {
		return knobsOfNode(t)
	}
	for _, k := range ks {
		out = append(out, knobWord{k.Name, k.Help, k.Decl.Values})
	}
	return out
}

func knobsOfNode(t *app.Typing) []knobWord {
	n := t.Node()
	if n == nil {
		return nil
	}
	ks, err := n.Knobs(t.Ctx)
	if err != nil {
		return nil
	}
	var out []knobWord
	for _, k := range ks {
		w := knobWord{k.Name, k.Value + " " + k.Unit + "  " + k.Help, k.Values}
		if k.Type == "bool" && len(w.values) == 0 {
			w.values = []string{"on", "off"}
		}
		out = append(out, w)
	}
	return out
}

// typedKnobs completes the arguments of commands that take knobs, from the
// first'th on.
func typedKnobs(first, last int) func(*app.Typing) []app.Candidate {
	return func(t *app.Typing) []app.Candidate {
		if t.Flag == "on" {
			return scopesInReach(t)
		}
		if n := len(t.Words); t.Flag != "" || n < first || n > last {
			return nil
		}
		return knobNamesInReach(t)
	}
}

func knobNamesInReach(t *app.Typing) []app.Candidate {
	var out []app.Candidate
	for _, k := range knobsInReach(t) {
		if !slices.Contains(t.Words, k.name) {
			out = append(out, app.Candidate{Word: k.name, Text: k.text})
		}
	}
	return out
}

// typedSettings completes NAME VALUE [NAME VALUE]….
func typedSettings(t *app.Typing) []app.Candidate {
	if t.Flag != "" || len(t.Words)%2 == 0 {
		return typedKnobs(0, len(t.Words))(t)
	}
	for _, k := range knobsInReach(t) {
		if k.name == t.Words[len(t.Words)-1] {
			return app.PlainWords(k.values)
		}
	}
	return nil
}

// inReach asks the keepers for a list of which each is a candidate.
func inReach[T any](t *app.Typing, ask func(*keeperapi.Client, context.Context, keeperapi.Read) ([]T, error), word func(T) app.Candidate) (out []app.Candidate) {
	all, err := app.AskFleet(t, ask)
	if err != nil {
		return nil
	}
	for _, v := range all {
		if c := word(v); !slices.Contains(t.Words, c.Word) {
			out = append(out, c)
		}
	}
	return out
}

func nodesInReach(t *app.Typing) []app.Candidate {
	return inReach(t, (*keeperapi.Client).Nodes, func(n keeperapi.NodeInfo) app.Candidate { return app.Candidate{Word: n.ID, Text: n.Address} })
}

func rolloutsInReach(t *app.Typing) []app.Candidate {
	out := inReach(t, (*keeperapi.Client).Rollouts, func(r keeperapi.Rollout) app.Candidate { return app.Candidate{Word: r.ID, Text: string(r.Phase)} })
	slices.Reverse(out) // the latest first
	return out
}

func tokensInReach(t *app.Typing) []app.Candidate {
	return inReach(t, (*keeperapi.Client).Tokens, func(k keeperapi.Token) app.Candidate { return app.Candidate{Word: k.Name, Text: string(k.Role)} })
}

func membersInReach(t *app.Typing) []app.Candidate {
	return inReach(t, func(c *keeperapi.Client, ctx context.Context, _ keeperapi.Read) ([]keeperapi.Member, error) {
		s, err := c.Status(ctx)
		if err != nil {
			return nil, err
		}
		return s.Members, nil
	}, func(m keeperapi.Member) app.Candidate { return app.Candidate{Word: m.ID, Text: m.Address} })
}

// scopesInReach are the fleet, the labels of its nodes, and the nodes.
func scopesInReach(t *app.Typing) []app.Candidate {
	out := []app.Candidate{{Word: string(keeperapi.Fleet), Text: "every node"}}
	ns, err := app.AskFleet(t, (*keeperapi.Client).Nodes)
	if err != nil {
		return out
	}
	labels := map[string]int{}
	for _, n := range ns {
		for k, v := range n.Labels {
			labels[k+"="+v]++
		}
	}
	for _, s := range slices.Sorted(maps.Keys(labels)) {
		out = append(out, app.Candidate{Word: s})
	}
	for _, n := range ns {
		out = append(out, app.Candidate{Word: string(keeperapi.NodeScope(n.ID)), Text: n.Address})
	}
	return out
}
