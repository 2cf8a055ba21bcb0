package tee

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/temporary"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// pushdProgram returns the path of the pushd that temporary shadows run.
func pushdProgram() (string, error) {
	path, err := exec.LookPath(app.Sibling("pushd"))
	if err != nil {
		return "", errors.New("cannot start temporary shadows, because pushd is neither beside pushctl nor in PATH: install pushd here, or name a shadow with --to")
	}
	return path, nil
}

// needsTemporaryControl reports whether the one shadow of --to cannot show the effect of the settings, and the
// operator has not asked for windows.
func (t *teeing) needsTemporaryControl(o *experiment.Options) bool {
	if t.c.String("to") == "" || t.c.String("control") != "" || t.c.IsSet("window") || t.c.IsSet("aa") || len(o.Sweep) > 0 {
		return false
	}
	_, err := pushdProgram()
	return err == nil && experiment.ChangesQueues(o.Set)
}

// startShadows starts the control, and a shadow for each trial unless --to names one. It adds them to o.
func (t *teeing) startShadows(o *experiment.Options, from *pushdapi.Client) (*temporary.Group, error) {
	program, err := pushdProgram()
	if err != nil {
		return nil, err
	}
	amplify, err := t.amplify()
	if err != nil {
		return nil, err
	}
	stats, err := o.Production.Stats(t.c.Context)
	if err != nil {
		return nil, fmt.Errorf("--from %s: %w", o.Production.Addr(), err)
	}
	knobs, err := o.Production.Knobs(t.c.Context)
	if err != nil {
		return nil, fmt.Errorf("read the knobs of %s: %w", stats.Node, err)
	}
	specs := []temporary.Spec{shadowSpec("control", stats, knobs, nil)}
	if o.To.Node == nil {
		specs = append(specs, triedSpecs(o, stats, knobs)...)
	}
	group, err := temporary.Start(t.c.Context, program, 0, specs)
	if err != nil {
		return nil, err
	}
	var shadows []experiment.Shadow
	for _, socket := range group.Sockets {
		node := pushdapi.New(socket, pushdapi.Options{Timeout: t.Timeout})
		d, err := drive.New(drive.Options{Shadow: node, Production: from, Amplify: amplify, Receipts: true, ResumeGroups: len(specs) > 1})
		if err != nil {
			group.Close()
			return nil, err
		}
		t.drivers = append(t.drivers, d)
		shadows = append(shadows, experiment.Shadow{Node: node, Driver: d, Temporary: true})
	}
	o.Control = &shadows[0]
	if len(shadows) > 1 {
		o.To, o.More = shadows[1], shadows[2:]
	}
	t.announce(group, stats.Node, o.Production.Addr())
	own, err := o.Control.Node.Stats(t.c.Context)
	if err == nil && own.Version != stats.Version {
		t.notes = append(t.notes, fmt.Sprintf("the temporary shadows run pushd %s, but %s runs %s, so the verdict may not hold there", own.Version, stats.Node, stats.Version))
	}
	return group, nil
}

func triedSpecs(o *experiment.Options, stats *pushdapi.Stats, knobs []pushdapi.Knob) (specs []temporary.Spec) {
	if len(o.Sweep) == 0 {
		return []temporary.Spec{shadowSpec("tried", stats, knobs, o.Set)}
	}
	for i, s := range o.Sweep {
		specs = append(specs, shadowSpec(fmt.Sprint("tried-", i+1), stats, knobs, append(slices.Clone(o.Set), s)))
	}
	return specs
}

// shadowSpec gives a shadow the applications, store and start-up knobs of production.
func shadowSpec(name string, production *pushdapi.Stats, knobs []pushdapi.Knob, tried []experiment.Setting) temporary.Spec {
	spec := temporary.Spec{Name: name, CertificateKey: production.Work.CertificateKey}
	if production.Inbox != nil {
		spec.Flags = append(spec.Flags, "--inbox", "1")
	}
	for _, a := range production.Apps {
		if slices.ContainsFunc(knobs, func(k pushdapi.Knob) bool { return k.Name == "app."+a.Name+".conns_max" }) {
			spec.Flags = append(spec.Flags, "--app", a.Name)
		}
	}
	for _, s := range experiment.StartKnobs(knobs, tried) {
		spec.Flags = append(spec.Flags, "--knob", s.String())
	}
	return spec
}

// announce says what was started, and warns if this machine also runs production.
func (t *teeing) announce(group *temporary.Group, production, addr string) {
	text := fmt.Sprintf("started %s on this machine with the knobs of %s, limited to %s in total and %s each",
		units.Plural(len(group.Sockets), "shadow"), production, units.Plural(group.Cores, "core"), units.Bytes(group.Memory))
	newTeeScreen(t.Options).line(table.Safe(text))
	if len(group.Sockets) == 1 {
		t.notes = append(t.notes, "one shadow cannot show how queues build up, so a temporary control runs here, and only messages, queues and connections are compared")
	}
	if v := t.versions[addr]; v != nil && v.Place != nil && v.Place.SameHost(pushdapi.Here()) {
		t.notes = append(t.notes, "this machine also runs "+production+", so the experiment competes with it for CPU time and memory")
	}
}
