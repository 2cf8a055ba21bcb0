package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// undo reverts one revision by a transaction. For the first revision of a rollout, it reverts or aborts that rollout.
func (s *Server) undo(ctx context.Context, r *http.Request, who identity, b *keeperapi.UndoRequest) (any, error) {
	if s.cfg.State.Answered(r.Header.Get("Idempotency-Key")) { // the transaction cannot be derived a second time
		return &keeperapi.Answer{Result: keeperapi.Result{Revision: s.cfg.State.ValuesRevision()}}, nil
	}
	b.Why = cmp.Or(b.Why, fmt.Sprintf("undo r%d", b.Revision))
	rollout, isRollout := s.cfg.State.Rollout(fmt.Sprintf("ro%d", b.Revision))
	switch {
	case !isRollout:
	case rollout.Phase == keeperapi.PhaseRunning:
		r.SetPathValue("id", rollout.ID)
		return s.moveRollout(state.OpRolloutAbort)(ctx, r, who, &keeperapi.RolloutMoveRequest{Ask: b.Ask})
	case rollout.Phase == keeperapi.PhaseDone:
		b.Revision = cmp.Or(s.cfg.State.DoneRevision(rollout.ID), b.Revision)
	}
	txn, err := s.cfg.State.Undo(b.Revision, s.cfg.Now())
	if err != nil {
		return nil, err
	}
	txn.IfRev = cmp.Or(b.IfRev, txn.IfRev)
	return s.txn(ctx, r, who, &keeperapi.TxnRequest{Txn: txn, Ask: b.Ask, Intended: true})
}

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

// tokensChanged follows up on the tokens with which a node can no longer open its session.
func (s *Server) tokensChanged(ctx context.Context, who identity, tokens []keeperapi.TokenSet) {
	for _, t := range tokens {
		if t.Remove || !t.Role.Allows(keeperapi.RoleOperate) {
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
