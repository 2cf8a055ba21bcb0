package api

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// healthz says that the process answers.
func (s *Server) healthz(w http.ResponseWriter, _ *http.Request, _ identity) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, err := io.WriteString(w, "alive\n")
	return err
}

// readyz says that a majority follows a leader.
func (s *Server) readyz(w http.ResponseWriter, _ *http.Request, _ identity) error {
	if st := s.cfg.Member.Status(); st.LeaderID == "" {
		return refuse(keeperapi.CodeNoLeader, "the keepers currently have no leader; see pushctl keeper status")
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, err := io.WriteString(w, "ready\n")
	return err
}

// status is this member's own view. How the others and the nodes are only the
// leader knows: it is asked, unless the asker takes what may be old.
func (s *Server) status(w http.ResponseWriter, r *http.Request, _ identity) error {
	ctx, cancel := context.WithTimeout(r.Context(), readWait)
	defer cancel()
	st := s.cfg.Member.Status()
	st.Nodes, st.Sessions, st.Watchers, st.NowMS = s.counts(), s.cfg.Sessions.Len(), s.Watchers(), s.cfg.Now()
	if r.URL.Query().Get("stale") == "" && st.LeaderID != "" {
		st.LeaderAPI = s.LeaderAPI(ctx)
		var theirs keeperapi.Status
		if !s.cfg.Member.Leads() && s.ask(ctx, "/v1/status?stale=1", &theirs) == nil {
			st.Members, st.Nodes, st.ACME = theirs.Members, theirs.Nodes, theirs.ACME
			st.RestoredAt = cmp.Or(st.RestoredAt, theirs.RestoredAt)
		}
	}
	return writeJSON(w, st)
}

// where says where this member's API is and how far the state is, if it leads.
func (s *Server) where(w http.ResponseWriter, r *http.Request, _ identity) error {
	if !s.cfg.Member.Leads() {
		return refuse(keeperapi.CodeNotLeader, "this keeper is not the leader; try another keeper")
	}
	ctx, cancel := context.WithTimeout(r.Context(), readWait)
	defer cancel()
	if err := s.cfg.Member.Linearize(ctx); err != nil {
		return err
	}
	return writeJSON(w, whereabouts{s.cfg.Advertise, s.cfg.State.Revision()})
}

func (s *Server) forgetNode(ctx context.Context, r *http.Request, who identity) (any, error) {
	id := r.PathValue("id")
	if s.cfg.State.Trust().Refuses(id) != nil {
		if !who.Role.Allows(keeperapi.RoleAdmin) {
			return nil, refuse(keeperapi.CodeRole, "%s was removed from the fleet; forgetting it would allow its name to be used again, which needs the role admin", id)
		}
		return nil, s.simple(ctx, r, who, state.OpRemove, state.Removal{Node: id, Undo: true})
	}
	stopped := s.isStopped(id)
	if _, ok := s.cfg.State.Node(id); !ok && !stopped {
		return nil, s.noNode(id)
	}
	if _, connected := s.cfg.Sessions.Seen()[id]; connected {
		return nil, refuse(keeperapi.CodeExists, "%s is connected and would rejoin immediately: stop it first", id)
	}
	return nil, s.simple(ctx, r, who, state.OpLeave, keeperapi.Leave{ID: id, Stopped: stopped})
}

func (s *Server) setToken(ctx context.Context, r *http.Request, who identity, b *keeperapi.TokenRequest) (any, error) {
	c := newChange(r, who, state.OpToken, b.Ask, b.TokenSet)
	c.all = true // no value changes
	answer, err := s.commit(ctx, c, "")
	if err == nil && !b.DryRun {
		s.tokensChanged(ctx, who, []keeperapi.TokenSet{b.TokenSet})
	}
	return answer, err
}

func (s *Server) backup(*http.Request) (any, error) {
	b, err := s.cfg.State.Backup()
	b.Cluster, b.At = s.cfg.Member.Status().Cluster, s.cfg.Now()
	return b, err
}

// restore asks no node: those that are here may not be all that it is for.
func (s *Server) restore(ctx context.Context, r *http.Request, who identity, b *keeperapi.RestoreRequest) (any, error) {
	body, tokens, err := s.cfg.State.PlanRestore(b.Backup, who.Token)
	if err != nil {
		return nil, err
	}
	c := newChange(r, who, state.OpRestore, b.Ask, body)
	c.all = true
	skipped, err := s.protectItems(ctx, c, body)
	if err != nil {
		return nil, err
	}
	answer, err := s.commit(ctx, c, "")
	if err == nil {
		answer.Tokens, answer.SkippedItems = tokens, skipped
	}
	if err == nil && b.Gateways && !b.DryRun {
		err = s.cfg.Trust.NoteLostGateways(ctx)
	}
	return answer, err
}

func (s *Server) setLimits(ctx context.Context, r *http.Request, who identity, b *keeperapi.Limits) (any, error) {
	return nil, s.simple(ctx, r, who, state.OpLimits, *b)
}

// simple commits what nobody has to be asked about.
func (s *Server) simple(ctx context.Context, r *http.Request, who identity, op state.Op, b any) error {
	c := newChange(r, who, op, keeperapi.Ask{}, b)
	res, err := s.cfg.Member.Propose(ctx, c.Command)
	if err == nil && res.Error != nil {
		return res.Error
	}
	return err
}

func (s *Server) removeMember(ctx context.Context, r *http.Request, who identity) (any, error) {
	id := r.PathValue("id")
	if err := s.knows(id); err != nil {
		return nil, err
	}
	s.cfg.Log.Info("keeper removed from the cluster", "id", id, "who", who.Who, "from", who.From)
	if err := s.cfg.Member.Remove(ctx, id); err != nil {
		return nil, err
	}
	s.cfg.Timeline.Add(timeline.Event{Kind: timeline.KindKeeper, Text: "removed keeper " + id, By: who.Who})
	return nil, nil
}

// knows refuses the name of no member, which is a slip and no failure.
func (s *Server) knows(id string) error {
	if slices.ContainsFunc(s.cfg.Member.Status().Members, func(m keeperapi.Member) bool { return m.ID == id }) {
		return nil
	}
	return refuse(keeperapi.CodeNotFound, "no keeper is named %q; see pushctl keeper status", id)
}

func (s *Server) transfer(ctx context.Context, r *http.Request, who identity, b *keeperapi.MemberMove) (any, error) {
	if b.ID != "" {
		if err := s.knows(b.ID); err != nil {
			return nil, err
		}
	}
	s.cfg.Log.Info("transferring leadership", "to", b.ID, "who", who.Who, "from", who.From)
	s.cfg.Timeline.Add(timeline.Event{Kind: timeline.KindKeeper, Text: "leadership transfer to " + cmp.Or(b.ID, "another keeper") + " requested", By: who.Who})
	return nil, s.cfg.Member.Transfer(ctx, b.ID)
}

// snapshot is of the member that is asked.
func (s *Server) snapshot(w http.ResponseWriter, r *http.Request, _ identity) error {
	ctx, cancel := context.WithTimeout(r.Context(), changeWait)
	defer cancel()
	if err := s.cfg.Member.Snapshot(ctx); err != nil {
		return err
	}
	return writeJSON(w, nil)
}
