package state

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// A retired gateway can return for retiredKept ms, unless retiredMax others were retired after it.
const (
	retiredKept = 30 * 24 * 3600 * 1000
	retiredMax  = 2000
)

// GatewayToken is a join token that admits any number of gateways.
type GatewayToken struct {
	keeperapi.Invitation
	CreatorHash string         `json:"creator_hash,omitempty"` // of the API token that Creator names
	RevokedAt   keeperapi.Time `json:"revoked_ms,omitempty"`
	// Keepers are the addresses in the token's text. They are unknown for a token from release 0.7.0.
	Keepers []string `json:"keepers,omitempty"`
}

// Reaches reports whether a machine with the token can find one of the given keepers.
func (g GatewayToken) Reaches(keepers []string) bool {
	return g.Keepers == nil || slices.ContainsFunc(g.Keepers, func(address string) bool { return slices.Contains(keepers, address) })
}

// Admission is the body of OpAdmit, which adds a new or retired gateway. The leader has checked its right to join.
type Admission struct {
	keeperapi.Applicant
	Invitation string `json:"invitation"` // the ID of its join token
}

// Retirement is the body of OpRetire, which takes a gateway that has gone out of the fleet. Unlike a removal, it revokes
// and rotates nothing, so the gateway can return.
type Retirement struct {
	Hash string `json:"hash"` // of the gateway's token
}

// Retired is a gateway that can return.
type Retired struct {
	Admission
	At keeperapi.Time `json:"at_ms"`
}

// RetiredByHash finds the retired gateway with a token.
func (t *Trust) RetiredByHash(hash string, now keeperapi.Time) (Retired, bool) {
	i := slices.IndexFunc(t.Retired, func(r Retired) bool { return r.Hash == hash && now-r.At < retiredKept })
	if i < 0 {
		return Retired{}, false
	}
	return t.Retired[i], true
}

// IsRetired reports whether a retired gateway has a name.
func (t *Trust) IsRetired(name string) bool {
	return slices.ContainsFunc(t.Retired, func(r Retired) bool { return r.Name == name })
}

// gatewaysMissedFor is how long a fleet without gateways is expected to need them again, in ms.
const gatewaysMissedFor = 7 * 24 * 3600 * 1000

// UsesGateways reports whether the fleet has gateways, or had some before a recent scale-in or restore.
func (t *Trust) UsesGateways(now keeperapi.Time) bool {
	for _, h := range t.Hosts {
		if h.Gateway != "" {
			return true
		}
	}
	last := t.Roster.GatewaysLost
	for _, r := range t.Retired {
		last = max(last, r.At)
	}
	return last != 0 && now-last < gatewaysMissedFor
}

// forgetRetired returns the token hash of the last gateway that it forgets, or "".
func (t *Trust) forgetRetired(match func(Retired) bool) (hash string) {
	var kept []Retired
	for _, r := range t.Retired {
		if match(r) {
			hash = r.Hash
		} else {
			kept = append(kept, r)
		}
	}
	t.Retired = kept
	return hash
}

// CheckGatewayToken returns why a join token admits no more gateways, or nil.
func (s *State) CheckGatewayToken(g GatewayToken, now keeperapi.Time) *keeperapi.Error {
	const another = "create a new one with pushctl invite --gateway"
	_, creatorExists := s.TokenByHash(g.CreatorHash)
	switch {
	case g.RevokedAt != 0:
		return refuse(keeperapi.CodeInvitation, "the join token was revoked at %s: %s", clockText(g.RevokedAt), another)
	case g.Expires <= now:
		return refuse(keeperapi.CodeInvitation, "the join token expired at %s: %s", clockText(g.Expires), another)
	case g.CreatorHash != "" && !creatorExists:
		return refuse(keeperapi.CodeInvitation, "the admin token that created the join token was removed or has expired: %s", another)
	}
	return nil
}

// GatewayTokens lists the join tokens that still admit gateways, the oldest first.
func (s *State) GatewayTokens(now keeperapi.Time) (list []keeperapi.JoinToken) {
	t := s.Trust()
	for _, g := range t.Roster.GatewayTokens {
		if s.CheckGatewayToken(g, now) == nil && g.Reaches(t.Keepers()) {
			list = append(list, keeperapi.JoinToken{ID: g.ID(), Gateway: true, Expires: g.Expires, Creator: g.Creator})
		}
	}
	return list
}

func (s *State) judgeAdmission(_ *command, b *Admission) (commit, *keeperapi.Error) {
	if !named(b.Invitation, 64) {
		return nil, refuse(keeperapi.CodeMalformed, "cannot register the gateway: the command needs the ID of a join token")
	}
	if no := s.judgeHost(&b.Applicant); no != nil {
		return nil, no
	}
	return func(t *turn) keeperapi.Result {
		trust := s.editTrust()
		trust.Hosts[b.Name] = Host{Applicant: b.Applicant, Gateway: b.Invitation, Joined: t.At}
		trust.forgetRetired(func(r Retired) bool { return r.Hash == b.Hash })
		trust.release(b.Name)
		t.audited("join gateway " + b.Name + " at " + b.Address + " with join token " + b.Invitation)
		return keeperapi.Result{}
	}, nil
}

func (s *State) judgeRetirement(_ *command, b *Retirement) (commit, *keeperapi.Error) {
	h, _ := s.currentTrust().HostByHash(b.Hash)
	if h.Gateway == "" {
		return nil, refuse(keeperapi.CodeUnknownNode, "the host is not a gateway of this fleet: see pushctl nodes")
	}
	return func(t *turn) keeperapi.Result {
		trust := s.editTrust()
		delete(trust.Hosts, h.Name)
		trust.forgetRetired(func(r Retired) bool { return t.At-r.At >= retiredKept })
		trust.Retired = keepLast(append(trust.Retired, Retired{Admission{h.Applicant, h.Gateway}, t.At}), retiredMax)
		if n := s.nodes[h.Name]; n != nil {
			s.dropNode(n)
		}
		t.audited("retire gateway " + h.Name)
		t.tell(keeperapi.Event{Kind: keeperapi.KindNodeLeft, Node: h.Name, Value: "retired"})
		return keeperapi.Result{}
	}, nil
}
