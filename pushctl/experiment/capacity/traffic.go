package capacity

import (
	"context"
	"errors"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/pushctl/experiment"
	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
)

// Traffic is the source of the load.
type Traffic interface {
	// Play drives the shadow until ctx ends, and returns an error if it has to stop earlier.
	Play(ctx context.Context, to experiment.Shadow) (Played, error)
	// Share is the expected Played.Share.
	Share() float64
}

// Played describes the traffic of one step.
type Played struct {
	Share     float64 // of the source node's traffic, from 0 to 1
	Notes     []string
	Differing []report.Difference
}

// shadowError is a failure of the shadow, which the load may have caused.
type shadowError struct{ error }

// Live mirrors a production node, with the safeguards of an experiment.
type Live struct{ Options experiment.Options }

// Share implements Traffic.
func (l Live) Share() float64 { return l.Options.Query.Sample / 100 }

// Play implements Traffic.
func (l Live) Play(ctx context.Context, to experiment.Shadow) (Played, error) {
	played := Played{Share: l.Share()}
	o := l.Options
	o.To = to
	o.LoadTest = true
	o.Allow = append([]string{experiment.StopDriver}, o.Allow...) // the verdict reports a slow generator
	o.Tell = func(p experiment.Progress) {
		if p.Stage == "mirror" && p.Sampled > 0 && p.Total > 0 {
			played.Share = min(ratio(p.Sampled, p.Total), 1)
			if l.Share() == 1 && p.Torn == 0 && played.Share >= 0.9 { // the two counts are from different moments
				played.Share = 1
			}
		}
	}
	r, err := experiment.Run(ctx, o)
	if err != nil {
		return played, err
	}
	played.Notes, played.Differing = r.Notes, r.Differing
	if r.From.Connections == 0 && r.Tap != nil && r.Tap.Sample > 0 { // older recordings lack the node's total
		played.Share = r.Tap.Sample / 100
	}
	switch {
	case r.Stopped == nil || r.Stopped.Reason == experiment.StopInterrupted:
		return played, nil
	case r.Stopped.Reason == experiment.StopShadow:
		return played, shadowError{errors.New(r.Stopped.Detail)}
	}
	return played, errors.New(r.Stopped.Detail)
}

// Recording replays the same part of a recording in every step. The shadow gets the recorded knobs.
type Recording struct {
	Live // without a Production
	Path string
	Open func() (*teewire.Files, error)
}

// Play implements Traffic.
func (r Recording) Play(ctx context.Context, to experiment.Shadow) (Played, error) {
	files, err := r.Open()
	if err != nil {
		return Played{}, err
	}
	defer files.Close()
	r.Options.Production = experiment.NewRecording(r.Path, files)
	played, err := r.Live.Play(ctx, to)
	if files.Head.Knobs == "" {
		played.Notes = append(played.Notes, "the recording has no knobs, so the shadow keeps its own")
	}
	if to.Counts().Torn > 0 {
		played.Notes = append(played.Notes, "some connections are incomplete and were left out, so the load may be lower than shown")
	}
	return played, err
}
