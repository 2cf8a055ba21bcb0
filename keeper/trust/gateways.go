package trust

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// gatewayTokensMax limits the join tokens for gateways. Those that no longer work make room for new ones.
const gatewayTokensMax = 100

// byKeepers is the Caller.Who of the changes that the leader makes by itself.
const byKeepers = "keepers"

var tokenHash = regexp.MustCompile(`^[0-9a-f]{64}$`)

// InviteGateways records a join token for gateways.
func (s *Service) InviteGateways(ctx context.Context, by Caller, i keeperapi.Invitation) error {
	defer s.LockHosts()()
	t, now := s.cfg.State.Trust(), s.cfg.Now()
	roster := t.Roster
	switch {
	case t.Settings == nil:
		return state.ErrNoCA()
	case !tokenHash.MatchString(i.Hash) || i.Role != "" || i.Shadow:
		return refuse(keeperapi.CodeMalformed, "cannot create the join token: give a hexadecimal SHA-256 as its hash, and leave out role and shadow")
	case i.Expires <= now || i.Expires.Go().Sub(now.Go()) > keeperapi.GatewayTokenMax+time.Minute:
		return refuse(keeperapi.CodeRange, "a join token for gateways must expire within the next 365 days: check the time, and this machine's clock")
	case gatewayToken(t, i.ID()) >= 0: // the request was repeated
		return nil
	}
	roster.GatewayTokens = slices.Clone(roster.GatewayTokens)
	if len(roster.GatewayTokens) >= gatewayTokensMax {
		ended := slices.IndexFunc(roster.GatewayTokens, func(g state.GatewayToken) bool { return s.cfg.State.CheckGatewayToken(g, now) != nil })
		if ended < 0 {
			return refuse(keeperapi.CodeTooMany, "the limit of %d join tokens for gateways is reached: revoke some with pushctl invite revoke", gatewayTokensMax)
		}
		roster.GatewayTokens = slices.Delete(roster.GatewayTokens, ended, ended+1)
	}
	token := state.GatewayToken{Invitation: i, CreatorHash: s.cfg.State.TokenHash(i.Creator.Token), Keepers: t.Keepers()}
	if i.Creator.Token != "" && token.CreatorHash == "" {
		return refuse(keeperapi.CodeToken, "cannot create the join token, because your token was just removed: use another admin token")
	}
	roster.GatewayTokens = append(roster.GatewayTokens, token)
	return s.record(ctx, by, roster, "create join token "+i.ID()+" for gateways")
}

// gatewayToken returns the index of a join token in the roster, or -1.
func gatewayToken(t *state.Trust, id string) int {
	return slices.IndexFunc(t.Roster.GatewayTokens, func(g state.GatewayToken) bool { return g.ID() == id })
}

// IsGatewayToken reports whether a join token is for gateways.
func IsGatewayToken(t *state.Trust, id string) bool { return gatewayToken(t, id) >= 0 }

// RevokeGatewayToken ends a join token, and the right of its retired gateways to return. Running gateways stay.
func (s *Service) RevokeGatewayToken(ctx context.Context, by Caller, id string) error {
	defer s.LockHosts()()
	t := s.cfg.State.Trust()
	roster, i := t.Roster, gatewayToken(t, id)
	if i < 0 || roster.GatewayTokens[i].RevokedAt != 0 {
		return nil
	}
	roster.GatewayTokens = slices.Clone(roster.GatewayTokens)
	roster.GatewayTokens[i].RevokedAt = s.cfg.Now()
	return s.record(ctx, by, roster, "revoke join token "+id)
}

// NoteLostGateways records that a restore has ended the gateways and their join tokens.
func (s *Service) NoteLostGateways(ctx context.Context) error {
	defer s.LockHosts()()
	roster := s.cfg.State.Trust().Roster
	roster.GatewaysLost = s.cfg.Now()
	return s.record(ctx, Caller{}, roster, "")
}

// enrollGateway adds a new gateway. The same request may be repeated.
func (s *Service) enrollGateway(ctx context.Context, from string, a keeperapi.Applicant, token state.GatewayToken) error {
	if no := s.cfg.State.CheckGatewayToken(token, s.cfg.Now()); no != nil {
		return no
	}
	if err := checkApplicant(&a); err != nil {
		return refuse(keeperapi.CodeMalformed, "%s", err)
	}
	return s.admit(ctx, from, state.Admission{Applicant: a, Invitation: token.ID()})
}

// readmit takes back the sender of a request at its present address, if it is a retired gateway. Its join token may have expired.
func (s *Service) readmit(ctx context.Context, from string, request *keeperapi.RenewRequest) error {
	t := s.cfg.State.Trust()
	r, retired := t.RetiredByHash(keeperapi.HashToken(request.Token), s.cfg.Now())
	if !retired {
		return nil
	}
	if i := gatewayToken(t, r.Invitation); i < 0 || t.Roster.GatewayTokens[i].RevokedAt != 0 {
		return refuse(keeperapi.CodeRemoved, "the gateway %s cannot return, because its join token was revoked: run pushctl join there with a new token", r.Name)
	}
	r.Address = cmp.Or(request.Address, r.Address)
	if err := checkApplicant(&r.Applicant); err != nil {
		return refuse(keeperapi.CodeMalformed, "%s", err)
	}
	return s.admit(ctx, from, r.Admission)
}

func (s *Service) admit(ctx context.Context, from string, a state.Admission) error {
	h, joined := s.cfg.State.Trust().Hosts[a.Name]
	if h.Gateway != "" && h.Hash == a.Hash {
		return nil
	}
	if !joined && !roles.NameReusable(s.cfg.State.Stores(), a.Name) {
		return refuse(keeperapi.CodeExists, "a store node is named %s: repeat the command with another --name", a.Name)
	}
	if err := s.freeAddress(ctx, from, a.Applicant); err != nil {
		return err
	}
	return s.commit(ctx, Caller{Who: a.Name, From: from}, state.OpAdmit, a)
}

// freeAddress retires the gateway whose address a joining or moving machine has. The machine proves that by connecting from it.
func (s *Service) freeAddress(ctx context.Context, from string, a keeperapi.Applicant) error {
	for _, h := range s.cfg.State.Trust().Hosts {
		if h.Gateway == "" || h.Address != a.Address || h.Hash == a.Hash {
			continue
		}
		switch claim := s.cfg.Sessions.ClaimAddress(ctx, from, h); {
		case !claim.AtHome:
		case claim.Heard:
			return refuse(keeperapi.CodeBusy, "the gateway %s is running at %s, or was until a few seconds ago; stop it, and try again", h.Name, h.Address)
		default:
			return s.commit(ctx, Caller{Who: byKeepers, Why: a.Name + " has its address"}, state.OpRetire, state.Retirement{Hash: h.Hash})
		}
	}
	return nil
}

// retireGateways treats a gateway that has died as stopped, so that no command or alert waits for it, and later retires it.
func (s *Service) retireGateways(ctx context.Context, f *roles.Fleet, absent roles.Absences) (err error) {
	for _, name := range absent.Update(f, time.Now()) {
		h := s.cfg.State.Trust().Hosts[name]
		if s.cfg.Now().Go().Sub(h.Joined.Go()) >= roles.GatewayAbsenceMax { // otherwise a new gateway has the name
			err = errors.Join(err, s.commit(ctx, Caller{Who: byKeepers, Why: "it has gone"}, state.OpRetire, state.Retirement{Hash: h.Hash}))
		}
	}
	for name := range absent {
		if n, _ := s.cfg.State.Node(name); n.Dead && !f.Partial {
			err = errors.Join(err, s.commit(ctx, Caller{}, state.OpLeave, keeperapi.Leave{ID: name}))
		}
	}
	return err
}
