package state

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Revocation is the body of OpRevoke.
type Revocation struct {
	ID string `json:"id"` // of a join token
}

func (i *Invitation) usable(now keeperapi.Time) bool {
	return i.UsedAt == 0 && i.RevokedAt == 0 && i.Expires > now
}

// JoinTokens lists the join tokens that can still be used, in the order of their expiry.
func (t *Trust) JoinTokens(now keeperapi.Time) []keeperapi.JoinToken {
	list := []keeperapi.JoinToken{}
	for _, i := range t.Invitations {
		if i.usable(now) {
			list = append(list, keeperapi.JoinToken{ID: i.ID(), Role: i.Role, Shadow: i.Shadow, Expires: i.Expires, Creator: i.Creator})
		}
	}
	slices.SortFunc(list, func(a, b keeperapi.JoinToken) int {
		return cmp.Or(cmp.Compare(a.Expires, b.Expires), cmp.Compare(a.ID, b.ID))
	})
	return list
}

func (s *State) judgeRevocation(c *command, b *Revocation) (commit, *keeperapi.Error) {
	if !slices.ContainsFunc(s.currentTrust().JoinTokens(c.At), func(j keeperapi.JoinToken) bool { return j.ID == b.ID }) {
		// The text is not quoted, because it could be the secret token instead of its ID.
		return nil, refuse(keeperapi.CodeNotFound, "no usable join token has this ID: see pushctl invite list, or pushctl keeper audit if the token was already used")
	}
	return func(t *turn) keeperapi.Result {
		t.what = "revoke join token " + b.ID
		s.revokeInvitations(t, func(i *Invitation) bool { return i.ID() == b.ID })
		return keeperapi.Result{}
	}, nil
}

// revokeCreatedWith revokes the join tokens that were created with an API token. Only commands of version 6 record a
// creator, so the result of an older log does not change.
func (s *State) revokeCreatedWith(t *turn, token string) {
	s.revokeInvitations(t, func(i *Invitation) bool { return i.Creator != nil && i.Creator.Token == token })
}

// revokeDisplaced revokes the join tokens of the admin tokens that a restore deletes or replaces.
func (s *State) revokeDisplaced(t *turn, restored map[string]*keeperapi.Token) {
	s.revokeInvitations(t, func(i *Invitation) bool {
		if i.Creator == nil || i.Creator.Token == "" {
			return false
		}
		before, after := s.tokens[i.Creator.Token], restored[i.Creator.Token]
		return before == nil || after == nil || after.Hash != before.Hash || after.Role != before.Role
	})
}

func (s *State) revokeInvitations(t *turn, match func(*Invitation) bool) {
	revoked := map[string]Invitation{}
	for hash, i := range s.currentTrust().Invitations {
		if i.usable(t.At) && match(&i) {
			i.RevokedAt = t.At
			revoked[hash] = i
		}
	}
	if len(revoked) == 0 {
		return
	}
	maps.Copy(s.editTrust().Invitations, revoked)
	for _, hash := range slices.Sorted(maps.Keys(revoked)) {
		t.tell(keeperapi.Event{Kind: keeperapi.KindTrust, Value: "revoke join token " + revoked[hash].ID()})
	}
}
