package fleet

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"
	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// followEvery is how often a rollout that is shown is asked for.
const followEvery = 500 * time.Millisecond

// follower watches one rollout and remembers what its steps came to.
type follower struct {
	*app.Fleet
	steps   []table.Step
	reached []string // in order, also once the rollout itself says "all" only
	said    string   // what the last printed line was about
	trouble string   // the last error told
}

// note takes in what the keepers say now.
func (w *follower) note(i *keeperapi.RolloutInfo) {
	for _, n := range i.Nodes {
		if !slices.Contains(w.reached, n) {
			w.reached = append(w.reached, n)
		}
	}
	for _, n := range i.Reached {
		if !slices.Contains(w.reached, n.Node) {
			w.reached = append(w.reached, n.Node)
		}
	}
	for len(w.steps) <= i.Step {
		w.steps = append(w.steps, table.Step{State: "ok"})
	}
	for k := range i.Step {
		if s := &w.steps[k]; s.Known && s.State != "ok" {
			s.State = "ok"
			then := i.Rollout
			then.Step = k
			if !then.StepIsEmpty() {
				s.Took = max(s.Took, soak(i))
			}
		}
	}
	w.current(i)
	shareNodes(w.steps, i, w.reached)
}

func soak(i *keeperapi.RolloutInfo) time.Duration {
	return time.Duration(i.SoakMS) * time.Millisecond
}

// current brings the step that is running up to date.
func (w *follower) current(i *keeperapi.RolloutInfo) {
	s := &w.steps[i.Step]
	at := i.NowMS
	if i.Phase != keeperapi.PhaseRunning {
		at = i.EndedAt
	}
	s.Known, s.Took = true, time.Duration(at-i.StepAt)*time.Millisecond
	worst := -1
	applied := 0
	for k, n := range i.Reached {
		if n.Applied {
			applied++
		}
		if n.Figures != "" && (worst < 0 || !n.OK && i.Reached[worst].OK) {
			worst = k
		}
	}
	if worst >= 0 {
		s.Figures = i.Reached[worst].Figures
	}
	if i.Guard == "" && i.Compared != "" {
		s.Figures = i.Compared
	}
	s.State = stepState(i, applied)
}

func stepState(i *keeperapi.RolloutInfo, applied int) string {
	switch {
	case i.Phase == keeperapi.PhaseDone && applied == len(i.Reached):
		return "ok"
	case i.Phase == keeperapi.PhaseBroke:
		return "broke"
	case i.Phase != keeperapi.PhaseRunning && i.Phase != keeperapi.PhaseDone:
		return string(i.Phase)
	case applied < len(i.Reached):
		return fmt.Sprintf("%d of %d applied", applied, len(i.Reached))
	}
	return ""
}

// shareNodes tells the steps which nodes each reached: every step takes the
// next of one order.
func shareNodes(steps []table.Step, i *keeperapi.RolloutInfo, reached []string) {
	from := 0
	for k := range steps {
		to := len(reached)
		if k < len(steps)-1 {
			size, _ := keeperapi.StepSize(i.Steps[k], i.Of) // the keepers have accepted the step
			to = min(to, max(from, size))
		}
		steps[k].Nodes = reached[from:to]
		from = to
	}
}

func (w *follower) lines(i *keeperapi.RolloutInfo) []string {
	lines := table.RolloutSteps(&i.Rollout, w.steps, w.Wide(), w.Style)
	return append(lines, table.RolloutEnd(i, w.reached, w.Style)...)
}

// restartsMax is how often a rollout whose nodes had no users is started again.
const restartsMax = 2

func (w *follower) screen() func(*keeperapi.RolloutInfo) error {
	if w.Terminal && w.ForPeople() {
		return w.inPlace()
	}
	return w.eachChange()
}

// follow shows a rollout until it ends. Who interrupts it leaves it running. If the keepers abort it because no user
// has tried it, restart begins another and returns its ID; restart may be nil.
func follow(f *app.Fleet, ctx context.Context, id string, head bool, restart func() (string, error)) error {
	w := &follower{Fleet: f}
	show, restarts := w.screen(), 0
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	for {
		i, err := w.look(ctx, id)
		if ctx.Err() != nil {
			return leave(f, ctx, id)
		}
		if err != nil {
			return err
		}
		if i != nil {
			if head && f.ForPeople() {
				head = false
				fmt.Fprintln(f.Out, strings.Join(table.RolloutHead(&i.Rollout, f.Now(), f.Style), "\n"))
			}
			w.note(i)
			if err := show(i); err != nil {
				return err
			}
			switch {
			case i.EndedUntried() && restart != nil && restarts < restartsMax:
				restarts++
				fmt.Fprintf(f.Err, "no user has tried %s; starting again with a new choice of nodes\n", id)
				if id, err = restart(); err != nil {
					return err
				}
				*w = follower{Fleet: f}
				if f.ForPeople() { // rows continue below their one header
					show = w.screen()
				}
			case i.Phase != keeperapi.PhaseRunning:
				return ended(f, i)
			}
		}
		select {
		case <-ctx.Done():
			return leave(f, ctx, id)
		case <-tick.C:
		}
	}
}

// look asks once; nothing when the keepers are silent, which is told and will
// pass.
func (w *follower) look(ctx context.Context, id string) (*keeperapi.RolloutInfo, error) {
	i, err := w.Client.Rollout(ctx, id, w.Read)
	if err == nil || ctx.Err() != nil {
		w.trouble = ""
		return i, nil
	}
	if !app.IsSilence(err) && !app.IsTransient(err) {
		return nil, err
	}
	w.tell(err)
	return nil, nil
}

// tell says once that the keepers are silent; the rollout itself goes on, or
// back, without this screen.
func (w *follower) tell(err error) {
	if text := app.KeeperCause(err); text != w.trouble {
		w.trouble = text
		fmt.Fprintf(w.Err, "pushctl: %s; retrying\n", text)
	}
}

// leave says how to come back to a rollout.
func leave(f *app.Fleet, ctx context.Context, id string) error {
	fmt.Fprintf(f.Err, "%s is still running\n  show progress     pushctl knob rollout watch %s\n  abort             pushctl knob rollout abort %s\n", id, id, id)
	return ctx.Err()
}

// ended is the error of a rollout that is not done.
func ended(f *app.Fleet, i *keeperapi.RolloutInfo) error {
	if f.Format == "json" {
		if err := app.WriteJSON(f.Out, []any{i}); err != nil {
			return err
		}
	}
	if i.Phase == keeperapi.PhaseDone {
		return nil
	}
	err := fmt.Errorf("rollout %s: %s: %s", i.ID, i.Phase, i.EndWhy)
	if f.ForPeople() {
		return app.Told(err)
	}
	return err
}

// inPlace redraws the lines of the steps.
func (w *follower) inPlace() func(*keeperapi.RolloutInfo) error {
	b := &block{w: w.Out, size: w.Size}
	return func(i *keeperapi.RolloutInfo) error { return b.draw(w.lines(i)) }
}

// eachChange prints a line when a step begins, changes its state or ends.
func (w *follower) eachChange() func(*keeperapi.RolloutInfo) error {
	rows := w.Printer()
	before := 0
	return func(i *keeperapi.RolloutInfo) error {
		about := fmt.Sprint(i.Step, w.steps[i.Step].State, i.Phase)
		if about == w.said {
			return nil
		}
		w.said = about
		switch {
		case w.Format == "json":
			return nil // the last one only
		case !w.ForPeople():
			return rows(app.One(i, nil))
		}
		lines := table.RolloutSteps(&i.Rollout, w.steps, w.Wide(), w.Style)
		from := len(table.RolloutSteps(&i.Rollout, w.steps[:min(before, i.Step)], w.Wide(), w.Style)) // the step before too, now that it is over
		before = i.Step
		lines = append(lines[from:], table.RolloutEnd(i, w.reached, w.Style)...)
		_, err := fmt.Fprintln(w.Out, strings.Join(lines, "\n"))
		return err
	}
}

// block redraws a few lines below what stands there already.
type block struct {
	w    io.Writer
	size func() (w, h int)
	tall int // lines drawn last
}

// draw writes lines over the last ones. What would wrap or scroll away is cut:
// a terminal counts its own lines.
func (b *block) draw(lines []string) error {
	width, h := b.size()
	if h > 1 && len(lines) >= h {
		lines = lines[len(lines)-h+1:]
	}
	var s strings.Builder
	if b.tall > 0 {
		fmt.Fprintf(&s, "\x1b[%dA", b.tall)
	}
	for _, l := range lines {
		s.WriteString("\r\x1b[K" + ansi.Truncate(l, width, "…") + "\n")
	}
	s.WriteString("\x1b[J")
	b.tall = len(lines)
	_, err := io.WriteString(b.w, s.String())
	return err
}
