package api

import (
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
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

// checkNodesKeepAccess refuses to take a token from nodes, because no later change could reach them. Only a connected
// node shows which token it has, so an offline node protects each token that a node may have used.
func (s *Server) checkNodesKeepAccess(tokens []keeperapi.TokenSet) error {
	if len(tokens) == 0 {
		return nil
	}
	hosts := s.cfg.State.Trust().States() // these have tokens of their own
	offline := s.away(func(id string, _ map[string]string) bool { return hosts[id] == "" })
	for _, t := range s.cfg.Sessions.Tokens() {
		ends := slices.ContainsFunc(tokens, func(next keeperapi.TokenSet) bool {
			expiresSooner := next.Expires != 0 && (t.Expires == 0 || next.Expires < t.Expires)
			return next.Name == t.Name && (endsSessions(next) || expiresSooner)
		})
		if !ends || !t.Role.Allows(keeperapi.RoleOperate) {
			continue
		}
		if using := s.cfg.Sessions.Using(t.Name); len(using) > 0 {
			return refuse(keeperapi.CodePreflight, "nothing was changed, because %s reaches the keepers with the token %s: give the nodes another token first", using[0], t.Name)
		}
		if len(offline) > 0 && t.Used != nil {
			return refuse(keeperapi.CodePreflight, "nothing was changed, because %s is offline and may need the token %s: start the node, or run pushctl keeper tokens remove %[2]s", offline[0], t.Name)
		}
	}
	return nil
}

// describeTokens adds changes of tokens to an answer.
func describeTokens(a *keeperapi.Answer, tokens []keeperapi.TokenSet) {
	for i, t := range withoutHashes(tokens) {
		a.TokenChanges = append(a.TokenChanges, keeperapi.TokenDelta{TokenSet: t, Existed: tokens[i].Hash == ""})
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
