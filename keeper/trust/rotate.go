package trust

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/keeper/state"
)

const (
	// phaseMax is how long a phase waits for a node that is alive but does not confirm. Such a node must
	// not keep a removed machine's access open; it catches up by itself.
	phaseMax   = 10 * time.Second
	checkEvery = 100 * time.Millisecond // during a rotation
	caRenewal  = 365 * 24 * time.Hour   // before the end of a CA that the keepers made
)

// Rotate starts a rotation.
func (s *Service) Rotate(ctx context.Context, by Caller, r *keeperapi.RotateRequest) error {
	t, now := s.cfg.State.Trust(), s.cfg.Now().Go()
	if r.What != keeperapi.RotateCA {
		return s.commit(ctx, by, state.OpRotate, state.Rotation{What: r.What, Step: t.Secret.Step, Secret: new(rand.Text()),
			InUse: cmp.Or(s.cfg.Sessions.Secret(), rand.Text())})
	}
	if t.Settings == nil {
		return state.ErrNoCA()
	}
	ca, err := pki.NewCA(t.Settings.Name, now)
	if r.Cert != "" || r.Key != "" {
		if ca, err = pki.ImportCA(r.Cert, r.Key, now); err != nil {
			return refuse(keeperapi.CodeMalformed, "%s", err)
		}
	}
	if err != nil {
		return err
	}
	rotation := state.Rotation{What: r.What, Step: t.CA.Step, CA: new(pki.Succeed(t.CA.Current, ca, now))}
	return s.commit(ctx, by, state.OpRotate, rotation)
}

// phase remembers since when the leader has seen a step of a ring.
type phase struct {
	step  uint64
	since time.Time
}

func (p *phase) overdue(step uint64) bool {
	if p.step != step || p.since.IsZero() {
		p.step, p.since = step, time.Now()
	}
	return time.Since(p.since) > phaseMax
}

// Run does the leader's work until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var secret, ca phase
	var last *state.Trust
	seeded := s.cfg.Seed == ""
	for ctx.Err() == nil {
		_, changed := s.cfg.Hub.Any()
		var err error
		if !seeded {
			err = s.found(ctx)
			seeded = err == nil
		}
		t := s.cfg.State.Trust()
		if t != last && (t.Secret.Due || t.Secret.Current != "") {
			last = t
			s.cfg.DropRevoked()
			s.cfg.Sessions.TrustChanged()
		}
		err = errors.Join(err, s.advanceSecret(ctx, t, &secret), s.advanceCA(ctx, t, &ca))
		wait := time.Hour
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("cannot update the fleet's CA or secret; retrying", "err", err)
			wait, changed = time.Second, nil
		} else if t.Secret.Phase() != keeperapi.RotationRetiring || t.CA.Phase() != keeperapi.RotationRetiring {
			wait = checkEvery
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(wait):
		}
	}
}

// found commits the fleet that pushctl init has prepared, and deletes the file.
func (s *Service) found(ctx context.Context) error {
	text, err := textfile.ReadRaw(s.cfg.Seed)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && s.cfg.State.Trust().Settings == nil {
		var f keeperapi.Founding
		if err = json.Unmarshal(text, &f); err == nil {
			admin := keeperapi.HostAdmin(f.Host.Name)
			for i := range f.Invitations {
				f.Invitations[i].Creator = &keeperapi.Creator{Who: admin, Token: admin}
			}
			err = s.releaseName(ctx, f.Host.Name)
		}
		if err == nil {
			err = s.commit(ctx, Caller{Who: "pushctl init"}, state.OpFound, f)
		}
	}
	if err != nil {
		return fmt.Errorf("create the fleet from %s: %w", s.cfg.Seed, err)
	}
	return os.Remove(s.cfg.Seed)
}

func (s *Service) advanceSecret(ctx context.Context, t *state.Trust, p *phase) error {
	r := &t.Secret
	switch {
	case r.Due:
		return s.Rotate(ctx, Caller{Why: "a node was removed"}, &keeperapi.RotateRequest{What: keeperapi.RotateSecret})
	case r.Phase() == keeperapi.RotationRetiring:
	case p.overdue(r.Step) || len(s.cfg.Sessions.BehindSecret(r.Step)) == 0:
		return s.commit(ctx, Caller{}, state.OpRotate, state.Rotation{What: keeperapi.RotateSecret, Step: r.Step})
	}
	return nil
}

func (s *Service) advanceCA(ctx context.Context, t *state.Trust, p *phase) error {
	r := &t.CA
	switch {
	case t.Settings == nil:
		return nil
	case r.Due:
		return s.Rotate(ctx, Caller{Why: "a keeper was removed"}, &keeperapi.RotateRequest{What: keeperapi.RotateCA})
	case r.Phase() == keeperapi.RotationRetiring:
		ca, err := pki.Parse(r.Current.Cert)
		if err != nil || r.Current.Imported || ca[0].NotAfter.Sub(s.cfg.Now().Go()) > caRenewal {
			return err
		}
		return s.Rotate(ctx, Caller{Why: "the CA expires within a year"}, &keeperapi.RotateRequest{What: keeperapi.RotateCA})
	case r.Next != nil && r.Current.Imported && pki.CheckTime(r.Current.Cert, s.cfg.Now().Go()) != nil:
		// No host can confirm this phase, because the old CA can issue no certificate.
		return s.commit(ctx, Caller{}, state.OpRotate, state.Rotation{What: keeperapi.RotateCA, Step: r.Step})
	}
	keepers, nodes := s.behindCA(t)
	if overdue := p.overdue(r.Step); len(keepers) > 0 || len(nodes) > 0 && (!overdue || strands(t)) {
		return nil
	}
	return s.commit(ctx, Caller{}, state.OpRotate, state.Rotation{What: keeperapi.RotateCA, Step: r.Step})
}

// strands reports whether a host that misses the current phase could not verify the keepers afterwards.
func strands(t *state.Trust) bool { return t.CA.Next != nil && !t.CA.Next.Bridged }

// behindCA returns the hosts whose keeper or node has not installed the current bundle. It leaves out
// programs that are down, if they can catch up later.
func (s *Service) behindCA(t *state.Trust) (keepers, nodes []string) {
	members, all := s.cfg.Member.Status().Members, strands(t)
	for name, h := range t.Hosts {
		running := slices.ContainsFunc(members, func(m keeperapi.Member) bool { return m.ID == name && (m.OK || m.Leader || !m.Known) })
		if h.Keeper && h.KeeperHas != t.Revision && (all || running) {
			keepers = append(keepers, name)
		}
		if n, known := s.cfg.State.Node(name); h.NodeHas != t.Revision && (all || known && n.DeadFor(s.cfg.Now()) <= 0) {
			nodes = append(nodes, name)
		}
		if has, running := s.standbys.running(h.Hash); !h.Keeper && running && has != t.Revision && all {
			nodes = append(nodes, name)
		}
	}
	return keepers, nodes
}
