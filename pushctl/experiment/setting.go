package experiment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Setting is a knob's name with a value that is tried.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

func (s Setting) String() string { return s.Name + "=" + s.Value }

// ParseSetting reads NAME=VALUE.
func ParseSetting(text string) (Setting, error) {
	name, value, ok := strings.Cut(text, "=")
	name, value = strings.TrimSpace(name), strings.TrimSpace(value)
	if !ok || name == "" || value == "" {
		return Setting{}, fmt.Errorf("%q is not a setting: write KNOB=VALUE, for example gc.percent=400", text)
	}
	return Setting{name, value}, nil
}

// ParseSweep reads NAME=V1,V2,…, at least two values and at most SweepMax.
func ParseSweep(text string) ([]Setting, error) {
	s, err := ParseSetting(text)
	if err != nil {
		return nil, fmt.Errorf("%q is not a sweep: write KNOB=VALUE,VALUE,…, for example queue.messages_max=64,256,1024", text)
	}
	var out []Setting
	for v := range strings.SplitSeq(s.Value, ",") {
		one := Setting{s.Name, strings.TrimSpace(v)}
		switch {
		case one.Value == "":
			return nil, fmt.Errorf("--sweep %s: there is an empty value between the commas", text)
		case strings.HasPrefix(one.Value, "0") && len(one.Value)-len(strings.TrimLeft(one.Value, "0123456789")) == 3:
			return nil, fmt.Errorf("--sweep %s: commas separate the values: write them without thousands separators", text)
		case slices.Contains(out, one):
			return nil, fmt.Errorf("--sweep %s: the value %s is given twice", text, one.Value)
		}
		out = append(out, one)
	}
	if len(out) < 2 || len(out) > SweepMax {
		return nil, fmt.Errorf("--sweep %s: expected 2 to %d values; use --set for a single value", text, SweepMax)
	}
	return out, nil
}

// SweepMax is how many values are compared at most.
const SweepMax = 16

// why is what the node notes beside a change.
const (
	whyTry  = "tee experiment"
	whyBack = "tee experiment is over"
)

// ChangesQueues reports whether a setting changes how the queues of slow clients fill.
func ChangesQueues(settings []Setting) bool {
	return slices.ContainsFunc(settings, func(s Setting) bool {
		return strings.HasPrefix(s.Name, "queue.") || strings.HasSuffix(s.Name, ".queue_bytes_max") ||
			s.Name == "slow.wait_max" || s.Name == "memory.message_bytes_max"
	})
}

// knobs manages the knobs of one shadow during an experiment. It is not safe for concurrent use.
type knobs struct {
	node    Node
	journal *Journal // nil for a temporary shadow
	kept    []Kept   // the original values of all knobs that are changed

	production map[string]pushdapi.Knob
	copies     []Setting // of production's values
	control    []Setting // the value in arm A of each knob that is tried
}

// look has the node check the settings, without changing anything. same reports whether arm A has them already.
// atStart says that they are set before the first connection opens.
func (k *knobs) look(ctx context.Context, all []Setting, atStart bool) (same bool, err error) {
	same = true
	for _, s := range all {
		current, err := k.node.Knob(ctx, s.Name)
		if err != nil {
			return false, fmt.Errorf("knob %s: %w", s.Name, err)
		}
		switch {
		case current.Acts == actsAtRestart && k.journal == nil && atStart: // see StartKnobs
			same = same && current.Value == k.production[s.Name].Value
			continue
		case current.Acts == actsAtRestart:
			return false, fmt.Errorf("%s takes effect only after a restart: omit --to and --aa, so that pushctl starts a shadow with the new value", s.Name)
		case current.Acts != "live" && !atStart:
			return false, fmt.Errorf("a change to %s affects only %s, but mirrored connections stay open: omit --to and --aa, so that pushctl starts a shadow with the new value", s.Name, current.Acts)
		}
		change, err := k.node.SetKnob(ctx, s.Name, pushdapi.KnobSet{Value: s.Value, DryRun: true})
		if err != nil {
			return false, fmt.Errorf("cannot set %s to %s: %w", s.Name, s.Value, err)
		}
		k.keep(current, change.New)
		if valueOf(k.control, s.Name) == "" {
			k.control = append(k.control, Setting{s.Name, cmp.Or(valueOf(k.copies, s.Name), current.Value)})
		}
		same = same && change.New == valueOf(k.control, s.Name)
	}
	return same, nil
}

// valueOf returns "" if the knob is not among the settings.
func valueOf(settings []Setting, name string) string {
	for _, s := range settings {
		if s.Name == name {
			return s.Value
		}
	}
	return ""
}

// keep records a knob's original value, and a value that the experiment will set.
func (k *knobs) keep(original *pushdapi.Knob, value string) {
	i := slices.IndexFunc(k.kept, func(kept Kept) bool { return kept.Name == original.Name })
	if i < 0 {
		i = len(k.kept)
		k.kept = append(k.kept, Kept{Name: original.Name, Value: original.Value, Source: original.Source})
	}
	k.kept[i].Tried = append(k.kept[i].Tried, value)
}

// was is a tried knob's value in arm A.
func (k *knobs) was(name string) string {
	return cmp.Or(valueOf(k.control, name), k.production[name].Value)
}

// begin writes the journal before the first change. It also does so without changes, because the journals are the
// list of this machine's experiments.
func (k *knobs) begin() error {
	if k.journal == nil {
		return nil
	}
	return k.journal.Write(k.kept)
}

// set gives the tried knobs the values of arm A, with the settings on top. It also sets knobs that do not change,
// so that switching costs the same in both arms.
func (k *knobs) set(ctx context.Context, settings []Setting) error {
	for _, s := range k.control {
		value := cmp.Or(valueOf(settings, s.Name), s.Value)
		if _, err := k.node.SetKnob(ctx, s.Name, pushdapi.KnobSet{Value: value, Why: whyTry}); err != nil {
			return fmt.Errorf("set %s to %s on %s: %w", s.Name, value, k.node.Addr(), err)
		}
	}
	return nil
}

// Restored is what became of a knob that was tried.
type Restored struct {
	Name  string `json:"name"`
	Value string `json:"value"`          // that it has now, as far as is known
	Note  string `json:"note,omitempty"` // why it is not what it was, "" if it is
}

// backWithin bounds how long putting back takes: somebody may have pressed
// Ctrl-C.
const backWithin = 10 * time.Second

// back puts the knobs back to what they were and forgets the journal. It goes
// on when ctx has ended.
func (k *knobs) back(ctx context.Context) ([]Restored, error) {
	if k.journal == nil {
		return nil, nil
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), backWithin)
	defer stop()
	out, err := putBack(ctx, k.node, k.kept)
	if err != nil {
		err = errors.Join(err, k.journal.abandon())
		return out, fmt.Errorf("cannot restore the shadow's settings: %w; run pushctl tee stop when the shadow is reachable again", err)
	}
	return out, k.journal.Remove()
}

// putBack sets each knob that still has a value that was tried. What somebody
// else has set meanwhile stays.
func putBack(ctx context.Context, node Node, kept []Kept) (out []Restored, err error) {
	for _, k := range kept {
		now, e := node.Knob(ctx, k.Name)
		if e != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", k.Name, e))
			continue
		}
		r := Restored{Name: k.Name, Value: now.Value}
		switch {
		case now.Value == k.Value:
		case !slices.Contains(k.Tried, now.Value):
			r.Note = fmt.Sprintf("left at %s, which was set by someone else; the original value was %s", now.Value, k.Value)
		default:
			change, e := node.SetKnob(ctx, k.Name, pushdapi.KnobSet{Value: k.Value, Why: whyBack})
			if e != nil {
				err = errors.Join(err, fmt.Errorf("%s to %s: %w", k.Name, k.Value, e))
				continue
			}
			r.Value = change.New
		}
		out = append(out, r)
	}
	return out, err
}
