package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Limits of the trust. Beyond the last two, the oldest entries are dropped.
const (
	invitationsMax = 2000
	removedMax     = 1000
	revokedKeysMax = 100
)

// invitationKept is how long an expired join token is remembered, in ms.
const invitationKept = 7 * 24 * 3600 * 1000

// Enrollment is the body of OpEnroll.
type Enrollment struct {
	keeperapi.Applicant
	Invitation string `json:"invitation"` // its hash
}

// Installed is the body of OpInstalled.
type Installed struct {
	Host     string `json:"host"`
	Part     string `json:"part"`
	Revision uint64 `json:"revision"`
}

// Removal is the body of OpRemove.
type Removal struct {
	Node  string `json:"node"`
	Token string `json:"token,omitempty"` // an API token to remove as well
	Undo  bool   `json:"undo,omitempty"`  // accept the name again

	Replaced bool `json:"replaced,omitempty"` // see keeperapi.RemoveRequest
}

// ErrNoCA refuses what only a fleet from pushctl init can do.
func ErrNoCA() *keeperapi.Error {
	return refuse(keeperapi.CodeNoCA, "these keepers have no CA, because the fleet was not created with pushctl init: manage its certificates and tokens by hand, or see pushctl init --adopt")
}

func isHash(text string) bool { return len(text) == 64 && strings.Trim(text, "0123456789abcdef") == "" }

func (s *State) judgeFounding(_ *command, b *keeperapi.Founding) (commit, *keeperapi.Error) {
	if s.currentTrust().Settings != nil {
		return nil, refuse(keeperapi.CodeExists, "these keepers already have a fleet: join it with pushctl join")
	}
	if no := s.judgeHost(&b.Host); no != nil {
		return nil, no
	}
	admin := keeperapi.HostAdmin(b.Host.Name)
	if b.Secret == "" || b.CA.Key == "" || !isHash(b.AdminHash) || s.tokens[admin] != nil || s.hashes[b.AdminHash] != nil {
		return nil, refuse(keeperapi.CodeMalformed, "cannot create the fleet: the request needs a secret, a CA and an admin token that is not in use yet; run pushctl init again")
	}
	return func(t *turn) keeperapi.Result {
		trust := s.editTrust()
		trust.Settings, trust.CA.Current, trust.Revision = &b.Settings, b.CA, 1
		trust.Former = b.Former
		if trust.Secret.Current == "" { // adopted keepers may have one
			trust.Secret.Current, trust.Origin = b.Secret, b.Secret
		}
		trust.Hosts[b.Host.Name] = Host{Applicant: b.Host, Keeper: true, Joined: t.At}
		for _, i := range b.Invitations {
			trust.Invitations[i.Hash] = Invitation{Invitation: i}
		}
		t.audited("create the fleet on " + b.Host.Name)
		s.addToken(t, &keeperapi.TokenSet{Name: admin, Role: keeperapi.RoleAdmin, Hash: b.AdminHash})
		return keeperapi.Result{}
	}, nil
}

func (s *State) judgeInvitation(c *command, b *keeperapi.Invitation) (commit, *keeperapi.Error) {
	trust := s.currentTrust()
	kept := cloneMap(trust.Invitations)
	maps.DeleteFunc(kept, func(_ string, i Invitation) bool {
		return i.Expires+invitationKept < c.At || len(trust.Invitations) >= invitationsMax && !i.usable(c.At)
	})
	_, exists := kept[b.Hash]
	switch {
	case trust.Settings == nil:
		return nil, ErrNoCA()
	case !isHash(b.Hash) || b.Role != "" && !b.Role.Known():
		return nil, refuse(keeperapi.CodeMalformed, "cannot create the join token: its hash must be a hexadecimal SHA-256, and its role, if given, must be valid")
	case b.Shadow && b.Role != "":
		return nil, refuse(keeperapi.CodeMalformed, "a join token is for either a shadow or an operator: leave out the role")
	case b.Expires <= c.At || b.Expires > c.At+keeperapi.Time(keeperapi.InvitationMax.Milliseconds()+60_000):
		return nil, refuse(keeperapi.CodeRange, "a join token must expire within the next 7 days: check the time, and this machine's clock")
	case b.Creator != nil && b.Creator.Token != "" && s.tokens[b.Creator.Token] == nil:
		return nil, refuse(keeperapi.CodeToken, "cannot create the join token, because your token was just removed: use another admin token")
	case exists:
		return nil, refuse(keeperapi.CodeExists, "this join token already exists: create another")
	case len(kept) >= invitationsMax:
		return nil, refuse(keeperapi.CodeTooMany, "the limit of %d unused join tokens is reached: revoke some with pushctl invite revoke", len(kept))
	}
	return func(t *turn) keeperapi.Result {
		kept[b.Hash] = Invitation{Invitation: *b}
		s.editTrust().Invitations = kept
		invited := cmp.Or(string(b.Role), "a host")
		if b.Shadow {
			invited = "a shadow"
		}
		t.audited("create a join token for " + invited)
		return keeperapi.Result{}
	}, nil
}

func (s *State) judgeEnrollment(c *command, b *Enrollment) (commit, *keeperapi.Error) {
	const another = "create a new one with pushctl invite"
	trust := s.currentTrust()
	i, known := trust.Invitations[b.Invitation]
	switch {
	case !known:
		return nil, refuse(keeperapi.CodeInvitation, "this fleet does not know the join token, which may have expired: %s", another)
	case i.UsedHash == b.Hash && i.UsedBy == b.Name && i.UsedAt != 0 && (trust.Hosts[b.Name].Hash == b.Hash || s.hashes[b.Hash] != nil):
		return func(*turn) keeperapi.Result { return keeperapi.Result{} }, nil // the same machine has lost the response
	case i.UsedAt != 0:
		return nil, refuse(keeperapi.CodeInvitation, "the join token was already used by %s at %s, and works only once: %s", i.UsedBy, clockText(i.UsedAt), another)
	case i.RevokedAt != 0:
		return nil, refuse(keeperapi.CodeInvitation, "the join token, or the admin token that created it, was revoked at %s: %s", clockText(i.RevokedAt), another)
	case i.Expires <= c.At:
		return nil, refuse(keeperapi.CodeInvitation, "the join token expired at %s: %s", clockText(i.Expires), another)
	}
	token := &keeperapi.TokenSet{Name: b.Name, Role: i.Role, Hash: b.Hash}
	no := s.judgeHost(&b.Applicant)
	if i.Role != "" {
		no = s.judgeNewToken(c, token)
	}
	if no != nil {
		return nil, no
	}
	return func(t *turn) keeperapi.Result {
		trust := s.editTrust()
		i.UsedBy, i.UsedHash, i.UsedAt = b.Name, b.Hash, t.At
		trust.Invitations[b.Invitation] = i
		if i.Role != "" {
			t.what = "add token " + b.Name + " for " + string(i.Role) + " with a join token"
			s.addToken(t, token)
			if i.Creator != nil { // so that the list of tokens shows who invited the operator
				s.tokens[b.Name].Who = i.Creator.Who
			}
			return keeperapi.Result{}
		}
		h := Host{Applicant: b.Applicant, Shadow: i.Shadow, Keeper: !i.Shadow && len(trust.Keepers()) < keeperapi.FleetKeepers, Joined: t.At}
		if h.Keeper {
			trust.Revision++
		}
		trust.Hosts[b.Name] = h
		trust.release(b.Name)
		t.audited("join host " + b.Name + " at " + b.Address)
		return keeperapi.Result{}
	}, nil
}

func (s *State) judgeHost(b *keeperapi.Applicant) *keeperapi.Error {
	trust := s.currentTrust()
	if !named(b.Name, 63) || !named(b.Address, 128) || !isHash(b.Hash) || len(b.NodeKey) == 0 || len(b.KeeperKey) == 0 {
		return refuse(keeperapi.CodeMalformed, "cannot register the host: the request needs a name, an address, a token hash, and the public keys of the node and the keeper")
	}
	if len(trust.Hosts) >= keeperapi.PeersMax {
		return refuse(keeperapi.CodeTooMany, "the fleet has %d hosts, which is the limit: remove some with pushctl nodes remove", len(trust.Hosts))
	}
	for _, name := range slices.Sorted(maps.Keys(trust.Hosts)) {
		h, action := trust.Hosts[name], "repeat the command with another --address"
		if name == b.Name {
			action = "repeat the command with another --name"
		} else if h.Address != b.Address && h.Hash != b.Hash {
			continue
		}
		if !h.Keeper || len(trust.Keepers()) > 1 {
			action += "; if that host is permanently lost, first run pushctl nodes remove " + name
		}
		return refuse(keeperapi.CodeExists, "the host %s at %s is already in the fleet: %s", name, h.Address, action)
	}
	if s.nodes[b.Name] != nil {
		return refuse(keeperapi.CodeExists, "the fleet already has a node named %s: choose another name, or run pushctl nodes remove %s", b.Name, b.Name)
	}
	return nil
}

// judgeInstalled makes no revision: only the leader's rotations wait for it.
func (s *State) judgeInstalled(_ *command, b *Installed) (commit, *keeperapi.Error) {
	h, known := s.currentTrust().Hosts[b.Host]
	if !known {
		return nil, refuse(keeperapi.CodeUnknownNode, "no host is named %q: see pushctl trust", shortened(b.Host))
	}
	return func(*turn) keeperapi.Result {
		if b.Part == keeperapi.PartKeeper {
			h.KeeperHas = b.Revision
		} else {
			h.NodeHas = b.Revision
		}
		s.editTrust().Hosts[b.Host] = h
		return keeperapi.Result{}
	}, nil
}

func (s *State) judgeRemoval(_ *command, b *Removal) (commit, *keeperapi.Error) {
	if !named(b.Node, 128) {
		return nil, refuse(keeperapi.CodeMalformed, "%q is not a valid node name: see pushctl nodes", shortened(b.Node))
	}
	if b.Token != "" && s.tokens[b.Token] == nil {
		return nil, refuse(keeperapi.CodeUnknownName, "no token is named %q: see pushctl keeper tokens", shortened(b.Token))
	}
	return func(t *turn) keeperapi.Result {
		trust := s.editTrust()
		if b.Undo {
			trust.release(b.Node)
			t.audited("forget the removal of " + b.Node)
			return keeperapi.Result{}
		}
		t.audited("remove node " + b.Node)
		if h := trust.Hosts[b.Node]; b.Replaced && h.Keeper {
			trust.replace(h.Applicant)
		}
		trust.remove(b.Node, t.At)
		for _, name := range []string{b.Token, keeperapi.HostAdmin(b.Node)} {
			if token := s.tokens[name]; token != nil {
				s.dropToken(t, token)
			}
		}
		if n := s.nodes[b.Node]; n != nil {
			s.dropNode(n)
		}
		t.tell(keeperapi.Event{Kind: keeperapi.KindNodeLeft, Node: b.Node, Value: "removed"})
		return keeperapi.Result{}
	}, nil
}

func (t *Trust) remove(name string, at keeperapi.Time) {
	h := t.Hosts[name]
	delete(t.Hosts, name)
	retired := t.forgetRetired(func(r Retired) bool { return r.Name == name })
	t.Removed[name] = Removed{At: at, Hash: cmp.Or(h.Hash, retired, t.Removed[name].Hash)}
	if len(t.Removed) > removedMax {
		t.release(slices.MinFunc(slices.Sorted(maps.Keys(t.Removed)), func(a, b string) int { return cmp.Compare(t.Removed[a].At, t.Removed[b].At) }))
	}
	if !h.Shadow { // a shadow never had the secret
		t.Secret.Due = true
	}
	if h.Keeper { // its disk has the CA's key
		t.RevokedKeys = keepLast(append(slices.Clone(t.RevokedKeys), h.KeeperKey), revokedKeysMax)
		t.CA.Due = !t.CA.Current.Imported && (t.CA.Next == nil || !t.CA.Next.Imported)
		t.Revision++
	}
}
