package api

import (
	"context"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

func (s *Server) placement(*http.Request) (any, error) { return s.cfg.Sessions.Placement(), nil }

func (s *Server) changePlacement(ctx context.Context, r *http.Request, who identity, b *keeperapi.PlacementChange) (any, error) {
	// The state refuses an invalid change with the better message, and recognizes a retry.
	now := s.cfg.Sessions.Placement()
	if _, invalid := now.With(b, s.cfg.Now()); invalid == nil {
		if err := now.Check(b); err != nil {
			return nil, err
		}
	}
	defer s.cfg.Sessions.PlacementChanged()
	return nil, s.simple(ctx, r, who, state.OpPlace, *b)
}
