package api

import (
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/nodes"
)

func mayChangeTokens(who identity, tokens []keeperapi.TokenSet) error {
	if len(tokens) > 0 && !who.Role.Allows(keeperapi.RoleAdmin) {
		return refuse(keeperapi.CodeRole, "%s has role %s, but changing API tokens needs admin", who.Who, who.Role)
	}
	return nil
}

func withoutHashes(tokens []keeperapi.TokenSet) []keeperapi.TokenSet {
	tokens = slices.Clone(tokens)
	for i := range tokens {
		tokens[i].Hash = ""
	}
	return tokens
}

// endsSessions reports whether a node can no longer open its session with a token after a change.
func endsSessions(t keeperapi.TokenSet) bool {
	return t.Remove || !t.Role.Allows(keeperapi.RoleOperate)
}

// describeTokens adds changes of tokens to an answer, and warns if nodes need one of them.
func (s *Server) describeTokens(a *keeperapi.Answer, tokens []keeperapi.TokenSet) {
	for i, t := range withoutHashes(tokens) {
		a.TokenChanges = append(a.TokenChanges, keeperapi.TokenDelta{TokenSet: t, Existed: tokens[i].Hash == ""})
		if using := s.cfg.Sessions.Using(t.Name); endsSessions(t) && len(using) > 0 {
			a.Warnings = append(a.Warnings, nodes.Warnings(map[string][]string{"the node can no longer reach the keepers with its token " + t.Name: using})...)
		}
	}
}

// tokensChanged follows up on the tokens with which a node can no longer open its session.
func (s *Server) tokensChanged(ctx context.Context, who identity, tokens []keeperapi.TokenSet) {
	for _, t := range tokens {
		if endsSessions(t) {
			s.tokenRemoved(ctx, who, t.Name)
		}
	}
}

// RolloutMoved follows up on the tokens of a rollout, if it is done.
func (s *Server) RolloutMoved(ctx context.Context, id string) {
	if r, _ := s.cfg.State.Rollout(id); r.Phase == keeperapi.PhaseDone {
		s.tokensChanged(ctx, identity{Who: r.Who}, r.Tokens)
	}
}
