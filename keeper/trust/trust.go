// Package trust is the keepers' work as the authority of a fleet: it enrolls hosts, issues their
// certificates, removes machines, and takes rotations of the CA and of the fleet secret from phase to phase.
//
// "pushctl init" needs no running keeper. It issues the first host's certificates itself, and writes the remaining
// trust data to identity/seed.json, which the first leader commits and deletes.
//
// The CA and the fleet secret are each stored in a ring, which holds the current key, the next key and the old keys.
// The leader advances a rotation to its next phase when all running hosts have confirmed the current phase. Nodes
// confirm a secret in their session, and hosts confirm a CA with POST /v1/renew. A spare's keeper polls that route
// too, and gets a certificate only after its promotion.
//
// To remove a host, the leader first removes its keeper from the Raft cluster. Next, the leader commits a command to
// record that the CA key and the fleet secret must be rotated. This command contains no new keys. The leader
// generates the new keys only after it has closed its connections to that keeper. A session checks its node's rights
// again just before it sends a frame that contains secrets.
//
// Removing a host during a rotation restarts the rotation with a fresh key. All previous keys are then retired
// together.
package trust

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/keeper/nodes"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/keeper/watch"
)

// Member is the keeper that the service runs in.
type Member interface {
	Status() keeperapi.Status
	Propose(context.Context, state.Command) (keeperapi.Result, error)
	Remove(ctx context.Context, id string) error
}

// Config is what a Service needs; it does not change.
type Config struct {
	Member   Member
	State    *state.State
	Hub      *watch.Hub
	Sessions *nodes.Sessions
	Now      func() keeperapi.Time
	Log      *slog.Logger
	// Seed is the file in which pushctl init has left a keeperapi.Founding; it may be empty or missing.
	Seed string
	// Identity is empty unless pushctl init or join has set this keeper up.
	Identity identity.Dir
	// DropRevoked closes this keeper's connections to removed keepers.
	DropRevoked func()
}

// Service is safe for concurrent use. The methods that change the state are for the leader.
type Service struct {
	cfg      Config
	second   secondFleet
	standbys standbys
	changing sync.Mutex // see LockHosts
	holders  roles.Holders
	outlook  atomic.Pointer[outlook] // nil unless this keeper has led for a moment
}

// New returns a service; the leader calls Run.
func New(cfg Config) *Service { return &Service{cfg: cfg, holders: roles.Holders{}} }

// Caller is for the audit log.
type Caller struct{ Who, From, Why string }

func refuse(code keeperapi.Code, format string, args ...any) *keeperapi.Error {
	return &keeperapi.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// check returns the refusal that a command would get.
func (s *Service) check(c state.Command) error {
	c.At = s.cfg.Now()
	text, err := state.Encode(c)
	if err != nil {
		return refuse(keeperapi.CodeTooLong, "%s", err)
	}
	if no := s.cfg.State.Check(text).Error; no != nil {
		return no
	}
	return nil
}

// commit checks a command first, so that a caller without a token cannot write to the log.
func (s *Service) commit(ctx context.Context, by Caller, op state.Op, body any) error {
	c := state.Command{Op: op, Who: by.Who, From: by.From, Why: by.Why, Body: body}
	if err := s.check(c); err != nil {
		return err
	}
	r, err := s.cfg.Member.Propose(ctx, c)
	if err == nil && r.Error != nil {
		return r.Error
	}
	return err
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// Enroll redeems a join token.
func (s *Service) Enroll(ctx context.Context, from string, r *keeperapi.EnrollRequest) (*keeperapi.Enrolled, error) {
	hash := keeperapi.HashToken(r.Secret)
	for _, token := range s.cfg.State.Trust().Roster.GatewayTokens {
		if token.Hash != hash {
			continue
		}
		if err := s.enrollGateway(ctx, from, r.Applicant, token); err != nil {
			return nil, err
		}
		return s.enrolled(r.Hash)
	}
	invitation, known := s.cfg.State.Trust().Invitations[hash]
	if known && invitation.Role == "" {
		if err := checkApplicant(&r.Applicant); err != nil {
			return nil, refuse(keeperapi.CodeMalformed, "%s", err)
		}
	}
	if known && s.cfg.State.Trust().Refuses(r.Name) != nil && !roles.NameReusable(s.cfg.State.Stores(), r.Name) {
		return nil, refuse(keeperapi.CodeBusy, "the keepers are still recording the removal of %s; try again", r.Name)
	}
	usable := func(t keeperapi.JoinToken) bool { return t.ID == invitation.ID() && t.Role == "" && !t.Shadow }
	if known && slices.ContainsFunc(s.cfg.State.Trust().JoinTokens(s.cfg.Now()), usable) {
		err := s.freeAddress(ctx, from, r.Applicant)
		if err == nil && r.Adopt {
			err = s.releaseName(ctx, r.Name)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := s.commit(ctx, Caller{Who: r.Name, From: from}, state.OpEnroll, state.Enrollment{Applicant: r.Applicant, Invitation: hash}); err != nil {
		return nil, err
	}
	if invitation.Role != "" {
		return s.enrolled("")
	}
	return s.enrolled(r.Hash)
}

// enrolled returns the response for the host with a token hash, or for an operator.
func (s *Service) enrolled(hash string) (*keeperapi.Enrolled, error) {
	t := s.cfg.State.Trust()
	out := &keeperapi.Enrolled{Settings: *t.Settings, Node: bundle(t), Retired: t.CA.Current.Retired}
	host, isHost := t.HostByHash(hash)
	if !isHost {
		return out, nil
	}
	out.Gateway = host.Gateway != ""
	if host.Shadow {
		out.Shadow = true
		out.Settings = keeperapi.FleetSettings{Name: t.Settings.Name} // without the keys of real clients' tokens
	} else {
		out.NodeSettings = string(s.cfg.State.Item(configitem.Settings))
		out.HostSettings = s.oldestSettings(t)
		out.KeysReplaced = s.cfg.State.Item(configitem.TokenKeys) != nil
	}
	var err error
	if out.Node.Cert, err = pki.Issue(t.CA.Current, host.Applicant, keeperapi.PartNode, s.cfg.Now().Go()); err == nil && host.Keeper {
		out.Keeper, out.BackupPassphrase = new(bundle(t)), s.backupPassphrase()
		out.Keeper.Cert, err = pki.Issue(t.CA.Current, host.Applicant, keeperapi.PartKeeper, s.cfg.Now().Go())
	}
	return out, err
}

// backupPassphrase returns "" in a fleet whose hosts each have their own.
func (s *Service) backupPassphrase() string {
	if s.cfg.Identity == "" {
		return ""
	}
	text, _ := os.ReadFile(s.cfg.Identity.Path(identity.PassphraseFile))
	return string(text)
}

func checkApplicant(a *keeperapi.Applicant) error {
	if !hostName.MatchString(a.Name) {
		return fmt.Errorf("%.80q is not a valid host name: use up to 63 characters (letters, digits, dots, underscores or hyphens)", a.Name)
	}
	for _, der := range [][]byte{a.NodeKey, a.KeeperKey} {
		key, _ := x509.ParsePKIXPublicKey(der)
		if _, ok := key.(*ecdsa.PublicKey); !ok {
			return fmt.Errorf("a key of host %s is not an ECDSA public key in PKIX format", a.Name)
		}
	}
	return pki.CheckAddress(a.Address)
}

func bundle(t *state.Trust) keeperapi.Bundle {
	return keeperapi.Bundle{Revision: t.Revision, Roots: t.Roots(), Keepers: t.Keepers()}
}

// Renew returns a host's bundle, with a certificate for the public key that the host enrolled with.
// A keeper that does not lead responds from its own state: otherwise keepers whose certificates have
// expired could never elect a leader.
func (s *Service) Renew(ctx context.Context, from string, r *keeperapi.RenewRequest, leads bool) (*keeperapi.Bundle, error) {
	if leads {
		if err := s.readmit(ctx, from, r); err != nil {
			return nil, err
		}
		if err := s.readdress(ctx, from, r); err != nil {
			return nil, err
		}
	}
	t, hash := s.cfg.State.Trust(), keeperapi.HashToken(r.Token)
	host, known := t.HostByHash(hash)
	if no := t.RemovedByHash(hash); no != nil {
		return nil, no
	}
	has := host.NodeHas
	switch {
	case !known && (!leads || t.Settings == nil):
		return nil, refuse(keeperapi.CodeNoLeader, "the host's registration has not reached this keeper yet; try again")
	case !known:
		return nil, refuse(keeperapi.CodeToken, "the token does not belong to a host of this fleet: join the host with pushctl join")
	case r.Part == keeperapi.PartStandby && !host.Shadow && host.Gateway == "":
		return s.renewStandby(t, host, r, leads)
	case r.Part == keeperapi.PartKeeper && host.Keeper:
		has = host.KeeperHas
	case r.Part != keeperapi.PartNode:
		return nil, refuse(keeperapi.CodeRole, "%s has no certificate for the component %.20q", host.Name, r.Part)
	}
	out := bundle(t)
	out.Stale = !leads
	if host.Shadow {
		tokens, _ := s.cfg.State.NodeTokens()
		out.Tokens = slices.DeleteFunc(tokens, func(t keeperapi.Token) bool { return t.Role == keeperapi.RolePublish })
	}
	var err error
	switch {
	case r.Due || r.Have != t.Revision || host.Gateway != "" && r.Address == host.Address: // a readmission makes no revision
		out.Cert, err = pki.Issue(t.CA.Current, host.Applicant, r.Part, s.cfg.Now().Go())
	case leads && has != r.Have:
		err = s.commit(ctx, Caller{}, state.OpInstalled, state.Installed{Host: host.Name, Part: r.Part, Revision: r.Have})
	}
	return &out, err
}

// Status describes the CA, the hosts and the rotations.
func (s *Service) Status() (*keeperapi.Trust, error) {
	t := s.cfg.State.Trust()
	out := &keeperapi.Trust{Removed: slices.Sorted(maps.Keys(t.Removed)), Secret: progress(&t.Secret, s.cfg.Sessions.BehindSecret(t.Secret.Step))}
	keepers, nodes := s.behindCA(t)
	out.CA = progress(&t.CA, slices.Compact(slices.Sorted(slices.Values(append(keepers, nodes...)))))
	if t.Settings == nil {
		return out, nil
	}
	ca, err := pki.Parse(t.CA.Current.Cert)
	if err != nil {
		return nil, err
	}
	out.Name, out.Roots, out.Keepers = t.Settings.Name, t.Roots(), t.Keepers()
	out.Issuers, out.Retired = pki.Issuers(t.CA.Current), t.CA.Current.Retired
	out.JoinTokens = len(t.JoinTokens(s.cfg.Now())) + len(s.cfg.State.GatewayTokens(s.cfg.Now()))
	out.Pin, out.CAExpires = pki.Pin(ca[0]), keeperapi.TimeOf(ca[0].NotAfter)
	states := s.cfg.State.HostStates()
	for _, name := range slices.Sorted(maps.Keys(t.Hosts)) {
		h := t.Hosts[name]
		out.Hosts = append(out.Hosts, keeperapi.HostInfo{Name: name, Address: h.Address, Keeper: h.Keeper, Shadow: h.Shadow, Joined: h.Joined, State: states[name], JoinToken: h.Gateway,
			UpToDate: h.NodeHas == t.Revision && (!h.Keeper || h.KeeperHas == t.Revision)})
	}
	for _, r := range t.Retired {
		out.RetiredGateways = append(out.RetiredGateways, keeperapi.HostInfo{Name: r.Name, Address: r.Address, JoinToken: r.Invitation})
	}
	return out, nil
}

func progress[T any](r *state.Ring[T], waiting []string) keeperapi.Rotation {
	if phase := r.Phase(); phase != keeperapi.RotationRetiring || r.Started != 0 && len(waiting) > 0 {
		return keeperapi.Rotation{Phase: phase, Started: r.Started, Waiting: waiting}
	}
	return keeperapi.Rotation{Phase: keeperapi.RotationDone, Started: r.Started}
}
