package api

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/keeper/trust"
)

// anonymousBodyMax limits a request whose credential is in its body, in bytes.
const anonymousBodyMax = 16 << 10

// anonymous reads the body of such a request within strict limits, and leaves it readable for the leader.
// These routes do not count as changes in progress, so a caller without a token cannot block operators.
func anonymous[T any](w http.ResponseWriter, r *http.Request) (*T, error) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(readWait))
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, anonymousBodyMax))
	if err != nil {
		return nil, refuse(keeperapi.CodeMalformed, "cannot read the request body: %s", err)
	}
	_ = control.SetReadDeadline(time.Time{})
	r.Body = io.NopCloser(bytes.NewReader(text))
	b, err := body[T](r)
	r.Body = io.NopCloser(bytes.NewReader(text))
	return b, err
}

func (s *Server) enroll(w http.ResponseWriter, r *http.Request, who identity) error {
	b, err := anonymous[keeperapi.EnrollRequest](w, r)
	if err != nil {
		return err
	}
	if !s.cfg.Member.Leads() {
		return s.pass(w, r, who)
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWait)
	defer cancel()
	if err := s.cfg.Member.Linearize(ctx); err != nil {
		return err
	}
	out, err := s.cfg.Trust.Enroll(ctx, peer(r), b)
	if err != nil {
		return err
	}
	return writeJSON(w, out)
}

func (s *Server) renew(w http.ResponseWriter, r *http.Request, who identity) error {
	b, err := anonymous[keeperapi.RenewRequest](w, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWait)
	defer cancel()
	leads := s.cfg.Member.Leads()
	if !leads && s.cfg.Member.Status().LeaderID != "" {
		return s.pass(w, r, who)
	}
	if leads {
		if err := s.cfg.Member.Linearize(ctx); err != nil {
			return err
		}
	}
	out, err := s.cfg.Trust.Renew(ctx, peer(r), b, leads)
	if err != nil {
		return err
	}
	return writeJSON(w, out)
}

// replaced needs no leader, because a replacement is never undone.
func (s *Server) replaced(w http.ResponseWriter, r *http.Request, _ identity) error {
	b, err := anonymous[keeperapi.ReplacedRequest](w, r)
	if err != nil {
		return err
	}
	return writeJSON(w, keeperapi.ReplacedResponse{Replaced: s.cfg.Trust.Replaced(b.Hash), Superseded: s.cfg.Trust.Superseded(b.Hash)})
}

// restored needs no leader, because a single old host can already confirm messages.
func (s *Server) restored(w http.ResponseWriter, r *http.Request, _ identity) error {
	b, err := anonymous[keeperapi.RestoredNotice](w, r)
	if err != nil {
		return err
	}
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	if err := s.cfg.Trust.NoteRestored(r.Context(), address, b); err != nil {
		return err
	}
	return writeJSON(w, struct{}{})
}

func (who identity) caller(why string) trust.Caller {
	return trust.Caller{Who: who.Who, From: who.From, Why: why}
}

func (s *Server) trust(*http.Request) (any, error) { return s.cfg.Trust.Status() }

func (s *Server) invite(ctx context.Context, r *http.Request, who identity, b *keeperapi.Invitation) (any, error) {
	b.Creator = &keeperapi.Creator{Who: who.Who, Token: who.Token}
	if b.Gateway {
		return nil, s.cfg.Trust.InviteGateways(ctx, who.caller(""), *b)
	}
	return nil, s.simple(ctx, r, who, state.OpInvite, *b)
}

func (s *Server) joinTokens(*http.Request) (any, error) {
	return append(s.cfg.State.Trust().JoinTokens(s.cfg.Now()), s.cfg.State.GatewayTokens(s.cfg.Now())...), nil
}

func (s *Server) revokeJoinToken(ctx context.Context, r *http.Request, who identity) (any, error) {
	if id := r.PathValue("id"); trust.IsGatewayToken(s.cfg.State.Trust(), id) {
		return nil, s.cfg.Trust.RevokeGatewayToken(ctx, who.caller(""), id)
	}
	return nil, s.simple(ctx, r, who, state.OpRevoke, state.Revocation{ID: r.PathValue("id")})
}

func (s *Server) rotate(ctx context.Context, _ *http.Request, who identity, b *keeperapi.RotateRequest) (any, error) {
	if b.What == keeperapi.RotateCertificate {
		return nil, s.cfg.ACME.Renew()
	}
	return nil, s.cfg.Trust.Rotate(ctx, who.caller(b.Why), b)
}

func (s *Server) isStopped(id string) bool {
	return slices.ContainsFunc(s.cfg.State.Stopped(s.cfg.Now()-stoppedFor), func(n keeperapi.StoppedNode) bool { return n.ID == id })
}

// tokenRemoved replaces the fleet's secret if a node got it with this token.
func (s *Server) tokenRemoved(ctx context.Context, who identity, token string) {
	if !s.cfg.Sessions.ForgetToken(token) {
		return
	}
	by := who.caller("the token " + token + " was removed")
	if err := s.cfg.Trust.Rotate(ctx, by, &keeperapi.RotateRequest{What: keeperapi.RotateSecret}); err != nil {
		s.cfg.Log.Warn("cannot rotate the fleet secret, which nodes that used the removed token still know: run pushctl rotate secret", "token", token, "err", err)
	}
}
