package state

import (
	"cmp"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Rotation is the body of OpRotate. With a CA or a Secret it starts a rotation, and replaces the new key
// of a rotation that has not used its key yet. With neither it begins the next phase.
type Rotation struct {
	What   string        `json:"what"`
	Step   uint64        `json:"step"` // of the ring, as the leader saw it
	CA     *keeperapi.CA `json:"ca,omitempty"`
	Secret *string       `json:"secret,omitempty"`
	InUse  string        `json:"in_use,omitempty"` // the secret in the leader's memory, for the first rotation
}

func (s *State) judgeRotation(_ *command, b *Rotation) (commit, *keeperapi.Error) {
	trust := s.currentTrust()
	step := trust.Secret.Step
	switch {
	case b.What == keeperapi.RotateCA && trust.Settings == nil:
		return nil, ErrNoCA()
	case b.What == keeperapi.RotateCA:
		step = trust.CA.Step
	case b.What != keeperapi.RotateSecret:
		return nil, refuse(keeperapi.CodeMalformed, "%q cannot be rotated: specify ca or secret", shortened(b.What))
	case trust.Secret.Current == "" && b.InUse == "" || b.Secret != nil && *b.Secret == "":
		return nil, refuse(keeperapi.CodeMalformed, "the rotation command contains no secret: check whether the Raft log is corrupt")
	}
	if b.Step != step {
		return nil, refuse(keeperapi.CodeBusy, "another rotation has just changed its phase; try again")
	}
	return func(t *turn) keeperapi.Result {
		trust := s.editTrust()
		if b.What == keeperapi.RotateSecret {
			trust.Secret.Current = cmp.Or(trust.Secret.Current, b.InUse)
			trust.Origin = cmp.Or(trust.Origin, trust.Secret.Current)
			s.opened = t.revision // see hostsTokens
			t.audited("rotate the fleet secret: " + trust.Secret.turn(b.Secret, t.At))
			return keeperapi.Result{}
		}
		if b.CA == nil && trust.CA.Next != nil {
			trust.CA.Current.Key = "" // it signs nothing from now on
		}
		t.audited("rotate the CA: " + trust.CA.turn(b.CA, t.At))
		trust.Revision++
		return keeperapi.Result{}
	}, nil
}

// turn starts a rotation to next, or with nil begins the next phase, and returns the new phase.
func (r *Ring[T]) turn(next *T, at keeperapi.Time) string {
	r.Step++
	switch {
	case next != nil:
		r.Next, r.Due, r.Started = next, false, at
	case r.Next != nil:
		r.Current, r.Next, r.Old = *r.Next, nil, append(slices.Clone(r.Old), r.Current)
	default:
		r.Old = nil
	}
	return r.Phase()
}

// Phase returns the phase of the last rotation. The ring does not know when retiring is complete.
func (r *Ring[T]) Phase() string {
	switch {
	case r.Due || r.Next != nil:
		return keeperapi.RotationDistributing
	case len(r.Old) > 0:
		return keeperapi.RotationSwitching
	}
	return keeperapi.RotationRetiring
}
