package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// tokenRevision has the tokens that one transaction or rollout has changed, so that it can be undone.
type tokenRevision struct {
	Revision uint64        `json:"revision"`
	Changes  []tokenChange `json:"changes"`
}

// tokenChange has nil on the side where the token did not exist.
type tokenChange struct {
	Old *keeperapi.TokenSet `json:"old,omitempty"`
	New *keeperapi.TokenSet `json:"new,omitempty"`
}

// setOf returns nil for nil.
func setOf(t *keeperapi.Token) *keeperapi.TokenSet {
	if t == nil {
		return nil
	}
	return &keeperapi.TokenSet{Name: t.Name, Role: t.Role, Rights: t.Rights, Hash: t.Hash, Expires: t.Expires}
}

// judgeTokens checks the tokens of a transaction or a rollout.
func (s *State) judgeTokens(c *command, all []keeperapi.TokenSet) *keeperapi.Error {
	if len(all) > changesMax {
		return refuse(keeperapi.CodeTooMany, "a transaction can change %d tokens, not %d: split it", changesMax, len(all))
	}
	count := len(s.tokens)
	for i, b := range all {
		var no *keeperapi.Error
		switch {
		case slices.ContainsFunc(all[:i], func(other keeperapi.TokenSet) bool {
			return other.Name == b.Name || b.Hash != "" && other.Hash == b.Hash
		}):
			no = refuse(keeperapi.CodeMalformed, "its name or secret occurs twice in the transaction: remove one")
		case b.Hash != "" && !b.Remove:
			no = s.judgeNewToken(c, &b)
			count++
		case s.tokens[b.Name] == nil:
			no = refuse(keeperapi.CodeUnknownName, "no token has this name: see pushctl keeper tokens")
		case !b.Remove:
			no = judgeRights(c, &b)
		}
		if no != nil {
			return refuse(no.Code, "token %s: %s", shortened(b.Name), no.Message)
		}
	}
	if count > max(s.limits.Tokens, len(s.tokens)) {
		return refuse(keeperapi.CodeTooMany, "the change exceeds the limit of %d tokens: remove some, or raise tokens_max", s.limits.Tokens)
	}
	return nil
}

// changeTokens skips a token that was removed while a rollout ran, so a revocation always holds.
func (s *State) changeTokens(t *turn, who string, all []keeperapi.TokenSet) {
	record := tokenRevision{Revision: t.revision}
	for _, b := range all {
		old := s.tokens[b.Name]
		switch creates := b.Hash != "" && !b.Remove; {
		case creates && old == nil && s.hashes[b.Hash] == nil:
			s.addToken(t, &b)
			s.tokens[b.Name].Who = who // the keepers finish a rollout, but do not create its tokens
		case creates || old == nil:
			continue
		case b.Remove:
			s.dropToken(t, old)
		default:
			next := *old
			next.Role, next.Rights, next.Expires = b.Role, b.Rights, b.Expires
			s.tokens[b.Name], s.hashes[next.Hash] = &next, &next
			t.tell(keeperapi.Event{Kind: keeperapi.KindTokenAdded, Value: b.Name})
			if b.Role != keeperapi.RoleAdmin {
				s.revokeCreatedWith(t, b.Name)
			}
		}
		record.Changes = append(record.Changes, tokenChange{setOf(old), setOf(s.tokens[b.Name])})
	}
	if len(record.Changes) > 0 {
		s.tokenHistory = keepLast(append(s.tokenHistory, record), s.limits.History)
	}
}

// describeTokens returns changes of tokens for the audit log.
func describeTokens(all []keeperapi.TokenSet) string {
	var words []string
	for _, b := range all {
		switch {
		case b.Remove:
			words = append(words, "remove token "+b.Name)
		case b.Hash == "":
			words = append(words, fmt.Sprintf("change token %s for %s", b.Name, b.Role))
		default:
			words = append(words, fmt.Sprintf("add token %s for %s", b.Name, b.Role))
		}
	}
	return strings.Join(words, ", ")
}
