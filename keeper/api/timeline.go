package api

import (
	"net/http"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

// rejoinTime separates a node that left from one that was upgraded or restarted, which the node reports itself.
const rejoinTime = 30 * time.Second

// timeline is served by the member that is asked, with or without a leader.
func (s *Server) timeline(w http.ResponseWriter, r *http.Request, _ identity) error {
	maxAge, err := timeline.ParseMaxAge(r.URL.Query().Get("max_age"))
	if err != nil {
		return refuse(keeperapi.CodeMalformed, "%s", err)
	}
	h := s.cfg.Timeline.History(maxAge)
	joined := map[string]time.Time{} // each node's next session
	for _, e := range slices.Backward(s.cfg.State.Events()) {
		if e.Kind == keeperapi.KindNodeJoined {
			joined[e.Node] = e.At.Go()
		}
		if next, ok := joined[e.Node]; ok && e.Kind == keeperapi.KindNodeLeft && next.Sub(e.At.Go()) < rejoinTime {
			continue
		}
		if kind, text := unaudited(&e); text != "" && s.cfg.Now().Go().Sub(e.At.Go()) <= maxAge {
			h.Replicated = append(h.Replicated, timeline.Event{At: e.At.Go(), Kind: kind, Text: text})
		}
	}
	slices.Reverse(h.Replicated)
	return writeJSON(w, h)
}

// unaudited describes the events that no request caused, and that the audit log therefore lacks.
func unaudited(e *keeperapi.Event) (kind, text string) {
	switch {
	case e.Kind == keeperapi.KindExpired:
		return timeline.KindKnob, e.Knob + "=" + e.Old + " expired on " + string(e.Scope)
	case e.Kind == keeperapi.KindNodeDead:
		return timeline.KindNode, "lost contact with " + e.Node
	case e.Kind == keeperapi.KindNodeAlive:
		return timeline.KindNode, "regained contact with " + e.Node
	case e.Kind == keeperapi.KindNodeLeft && e.Who == "":
		return timeline.KindNode, e.Node + " left the fleet"
	}
	return "", ""
}
