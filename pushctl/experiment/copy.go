package experiment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
)

// actsAtRestart is the value of Knob.Acts for a knob that a running node ignores.
const actsAtRestart = "restart"

// isDiagnostic reports whether a knob concerns only the tools that observe a node. It is neither copied nor compared.
func isDiagnostic(name string) bool {
	family, _, _ := strings.Cut(name, ".")
	return slices.Contains([]string{"tap", "recorder", "log", "profile", "admin"}, family)
}

// blocksMirroring reports whether production's value could lock out the mirrored clients, which all come from one
// address and have no rights of their own.
func blocksMirroring(name string) bool {
	return slices.Contains([]string{"conns.allow", "conns.deny", "conns.address_max", "groups.open"}, name)
}

// StartKnobs returns the settings that a temporary shadow needs on its command line, because they take effect only
// at the start. The experiment sets all other knobs.
func StartKnobs(production []pushdapi.Knob, tried []Setting) (settings []Setting) {
	for name, k := range byName(production) {
		value := cmp.Or(valueOf(tried, name), k.Value)
		if k.Acts == actsAtRestart && value != k.Default {
			settings = append(settings, Setting{name, value})
		}
	}
	return settings
}

func byName(list []pushdapi.Knob) map[string]pushdapi.Knob {
	m := map[string]pushdapi.Knob{}
	for _, k := range list {
		m[k.Name] = k
	}
	return m
}

// planCopy chooses the values that the shadow takes from production. It leaves alone what was set on the shadow on
// purpose, and a default that another release has changed, because both may be what is being compared.
func (k *knobs) planCopy(ctx context.Context, production []pushdapi.Knob, sameRelease bool) error {
	own, err := k.node.Knobs(ctx)
	if err != nil {
		return fmt.Errorf("read the knobs of %s: %w", k.node.Addr(), err)
	}
	k.production = byName(production)
	for _, have := range own {
		name := have.Name
		want, known := k.production[name]
		otherDefault := !sameRelease && want.Value == want.Default && !slices.Contains(machineDefaults(), name)
		switch {
		case !known, have.Value == want.Value, have.Value != have.Default, otherDefault:
		case have.Acts == actsAtRestart, isDiagnostic(name), blocksMirroring(name):
		default:
			k.copies = append(k.copies, Setting{name, want.Value})
			k.keep(&have, want.Value)
		}
	}
	return nil
}

// copy sets production's values, and returns the knobs that still differ. The shadow may refuse a value, such as a
// conns.max above its descriptor limit.
func (k *knobs) copy(ctx context.Context) (differing []report.Difference, err error) {
	for _, s := range k.copies {
		_, err := k.node.SetKnob(ctx, s.Name, pushdapi.KnobSet{Value: s.Value, Why: whyTry})
		refusal, refused := errors.AsType[*pushdapi.Error](err)
		if err != nil && (!refused || refusal.Status == 401 || refusal.Status == 403) {
			return nil, fmt.Errorf("copy %s to %s: %w", s.Name, k.node.Addr(), err)
		}
	}
	list, err := k.node.Knobs(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the knobs of %s: %w", k.node.Addr(), err)
	}
	own := byName(list)
	for _, name := range slices.Sorted(maps.Keys(k.production)) {
		want := k.production[name]
		have, known := own[name]
		if have.Value != want.Value && !isDiagnostic(name) && (known || want.Value != want.Default) {
			differing = append(differing, report.Difference{Name: name, Production: want.Value, Value: have.Value})
		}
	}
	return differing, nil
}

// prepareShadows copies production's knobs, and reports what still differs. If the shadows run side by side, it
// also sets the tried values, so that both arms have a common start.
func (e *experiment) prepareShadows(ctx context.Context) error {
	tried := slices.Concat(e.o.Set, e.o.Sweep)
	for _, s := range e.sides()[1:] {
		differing, err := s.knobs.copy(ctx)
		if err != nil {
			return err
		}
		var parts []string
		for _, d := range differing {
			if s != e.control && valueOf(tried, d.Name) != "" {
				continue
			}
			d.Shadow = s.state().last.Node
			e.r.Differing = append(e.r.Differing, d)
			text := fmt.Sprintf("%s is %s instead of %s", d.Name, d.Value, d.Production)
			if d.Value == "" {
				text = d.Name + " is missing"
			}
			parts = append(parts, text)
		}
		name := s.state().last.Node
		if s.knobs.journal == nil {
			name = "a temporary shadow"
		}
		if len(parts) > 0 {
			e.note("%s has the knobs of %s, except that %s", name, e.r.From.Name, strings.Join(parts, ", "))
		}
	}
	if !e.o.Plan.setsAtStart() {
		return nil
	}
	return e.apply(ctx, e.o.Plan.Slots()[0])
}

// machineDefaults returns the knobs whose defaults depend on the machine.
func machineDefaults() []string {
	return []string{"conns.max", "groups.max", "replay.bytes_max", "replay.group_bytes_max", "memory.message_bytes_max"}
}
