package api

import (
	"context"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func (s *Server) stores(*http.Request) (any, error) { return s.cfg.Sessions.Stores(), nil }

func (s *Server) changeStores(ctx context.Context, _ *http.Request, who identity, b *keeperapi.StoresChange) (any, error) {
	if b.Supersede == (b.Use != "") {
		return nil, refuse(keeperapi.CodeMalformed, "the request needs either use or supersede")
	}
	return s.cfg.Sessions.ChangeStores(ctx, who.Who, b)
}
