package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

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
