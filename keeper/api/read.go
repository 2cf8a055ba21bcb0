package api

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/guard"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/keeper/nodes"
)

func (s *Server) knobs(r *http.Request) (any, error) {
	c := s.catalogue()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(c.decls)), configitem.IsKnob)
	out := make([]keeperapi.KnobInfo, 0, len(names))
	for _, name := range names {
		out = append(out, c.info(name))
	}
	return out, nil
}

func (s *Server) knob(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if _, err := s.declarations(name); err != nil {
		return nil, err
	}
	return s.catalogue().info(name), nil
}

// catalogue is the state looked at once for many knobs.
type catalogue struct {
	s       *Server
	decls   map[string][]declared
	values  map[keeperapi.Scope]map[string]*keeperapi.Value
	scopes  []keeperapi.Scope // the weakest first
	last    map[string]uint64 // knob → revision of its last change
	running map[string]string // knob → rollout
}

// declared is one way to declare a knob, and how many live nodes do.
type declared struct {
	keeperapi.Decl
	nodes int
}

func (s *Server) catalogue() *catalogue {
	c := &catalogue{s: s, decls: map[string][]declared{}, running: map[string]string{}}
	c.values, c.last, _ = s.cfg.State.Values()
	live := map[string]int{}
	for _, n := range s.cfg.State.Nodes() {
		if !n.Dead {
			live[n.Schema]++
		}
	}
	schemas := s.cfg.State.Schemas()
	for _, hash := range slices.Sorted(maps.Keys(schemas)) {
		for _, d := range schemas[hash] {
			c.declare(d, live[hash])
		}
	}
	for _, values := range c.values {
		for name := range values {
			if d := configitem.AppKnob(name); d != nil && c.decls[name] == nil { // its application does not exist now
				c.declare(*d, 0)
			}
		}
	}
	c.scopes = slices.SortedFunc(maps.Keys(c.values), weakestFirst)
	for _, r := range s.cfg.State.Rollouts() {
		if r.Phase == keeperapi.PhaseRunning {
			for knob := range r.Values {
				c.running[knob] = r.ID
			}
		}
	}
	return c
}

func (c *catalogue) declare(d keeperapi.Decl, nodes int) {
	all := c.decls[d.Name]
	for i := range all {
		if sameDecl(&all[i].Decl, &d) {
			all[i].nodes += nodes
			return
		}
	}
	c.decls[d.Name] = append(all, declared{d, nodes})
}

func sameDecl(a, b *keeperapi.Decl) bool {
	return a.Type == b.Type && a.Unit == b.Unit && a.Default == b.Default && a.Min == b.Min && a.Max == b.Max &&
		a.Acts == b.Acts && a.Risk == b.Risk && slices.Equal(a.Values, b.Values)
}

func weakestFirst(a, b keeperapi.Scope) int {
	switch {
	case b.Layer().Above(a.Layer()):
		return -1
	case a.Layer().Above(b.Layer()):
		return 1
	}
	return cmp.Compare(a, b)
}

func (c *catalogue) info(name string) keeperapi.KnobInfo {
	out := keeperapi.KnobInfo{Rollout: c.running[name], Frozen: c.s.cfg.State.Frozen(name), Last: c.last[name]}
	all := c.decls[name]
	most := 0
	for i, d := range all {
		out.Nodes += d.nodes
		if d.nodes > all[most].nodes {
			most = i
		}
	}
	if len(all) > 0 {
		out.Decl = all[most].Decl
	}
	if len(all) > 1 {
		out.Variants = len(all)
	}
	for _, scope := range c.scopes {
		if v := c.values[scope][name]; v != nil {
			out.Values = append(out.Values, keeperapi.ScopedValue{Scope: scope, Value: *v})
		}
	}
	return out
}

func (s *Server) history(r *http.Request) (any, error) {
	h := keeperapi.History{Knob: r.PathValue("name")}
	h.Changes, h.Last, h.Floor = s.cfg.State.History(h.Knob)
	if h.Last == 0 { // never set: then it should at least exist
		if _, err := s.declarations(h.Knob); err != nil {
			return nil, err
		}
		h.Changes = []keeperapi.Change{}
	}
	return h, nil
}

func (s *Server) explain(r *http.Request) (any, error) {
	name, node := r.PathValue("name"), r.URL.Query().Get("node")
	x, ok := s.cfg.State.Explain(node, name)
	if !ok {
		return nil, s.noNode(node)
	}
	if x.Decl == nil && len(x.Layers) == 0 {
		if _, err := s.declarations(name); err != nil {
			return nil, err
		}
	}
	return x, nil
}

func (s *Server) freezes(*http.Request) (any, error) { return list(s.cfg.State.Freezes()), nil }
func (s *Server) limits(*http.Request) (any, error)  { return s.cfg.State.Limits(), nil }

func (s *Server) rollouts(*http.Request) (any, error) {
	all := list(s.cfg.State.Rollouts())
	for i := range all {
		all[i].Tokens = withoutHashes(all[i].Tokens)
	}
	return all, nil
}

func (s *Server) audit(r *http.Request) (any, error) {
	n := 0
	if text := r.URL.Query().Get("n"); text != "" {
		var err error
		if n, err = strconv.Atoi(text); err != nil || n < 1 {
			return nil, refuse(keeperapi.CodeMalformed, "n=%q: expected a whole number above 0", clip(text, 20))
		}
	}
	return list(s.cfg.State.Audit(n)), nil
}

func (s *Server) tokens(*http.Request) (any, error) {
	all := list(s.cfg.Sessions.Tokens())
	for i := range all {
		using := s.cfg.Sessions.Using(all[i].Name)
		all[i].Hash, all[i].Nodes = "", using[:min(len(using), keeperapi.NamesMax)]
	}
	return all, nil
}

// list makes an empty list of none, which JSON shows as [].
func list[T any](l []T) []T {
	if l == nil {
		return []T{}
	}
	return l
}

func (s *Server) nodes(*http.Request) (any, error) {
	now, current := s.cfg.Now(), s.cfg.State.ValuesRevision()
	seen := s.cfg.Sessions.Seen()
	all, states := s.cfg.State.Nodes(), s.cfg.State.HostStates()
	out := make([]keeperapi.NodeInfo, 0, len(all))
	for _, n := range all {
		at, connected := seen[n.ID]
		info := nodeInfo(n, at, connected, now, current)
		info.HostState = states[n.ID]
		out = append(out, info)
	}
	return out, nil
}

// stoppedFor is how long a node that took its leave is shown, in milliseconds.
const stoppedFor = 24 * 3600 * 1000

func (s *Server) stopped(*http.Request) (any, error) {
	all, states := s.cfg.State.Stopped(s.cfg.Now()-stoppedFor), s.cfg.State.HostStates()
	for i := range all {
		all[i].HostState = states[all[i].ID]
	}
	return all, nil
}

func nodeInfo(n keeperapi.Node, at nodes.Seen, connected bool, now keeperapi.Time, current uint64) keeperapi.NodeInfo {
	i := keeperapi.NodeInfo{Node: n, Connected: connected, DeadForMS: max(0, n.DeadFor(now))}
	if connected { // the state hears of it a moment later
		i.Knobs.Applied, i.Knobs.Nacked, i.Knobs.Reason = at.Applied, at.Nacked, at.Reason
		i.Drift, i.DeadForMS = at.Drift, 0
	}
	i.Current = i.DeadForMS == 0 && i.Knobs.Applied >= current && len(i.Drift) == 0
	return i
}

func (s *Server) held(r *http.Request) (any, error) {
	id := r.PathValue("id")
	if _, ok := s.cfg.State.Node(id); !ok {
		return nil, s.noNode(id)
	}
	return s.cfg.State.Effective(id), nil
}

func (s *Server) noNode(id string) error {
	if id == "" {
		return refuse(keeperapi.CodeUnknownNode, "the node name is missing: use a name from pushctl nodes")
	}
	var names []string
	for _, n := range s.cfg.State.Nodes() {
		names = append(names, n.ID)
	}
	if near := knob.Closest(id, names); near != "" {
		return refuse(keeperapi.CodeUnknownNode, "no node is named %q; did you mean %s?", clip(id, 100), near)
	}
	return refuse(keeperapi.CodeUnknownNode, "no node is named %q; see pushctl nodes", clip(id, 100))
}

// counts sums up nodes for the status.
func (s *Server) counts() keeperapi.Counts {
	now, current := s.cfg.Now(), s.cfg.State.ValuesRevision()
	seen := s.cfg.Sessions.Seen()
	var c keeperapi.Counts
	for _, n := range s.cfg.State.Nodes() {
		at, connected := seen[n.ID]
		i := nodeInfo(n, at, connected, now, current)
		c.Total++
		switch {
		case i.DeadForMS > 0:
			c.Dead++
			continue
		case i.Knobs.Nacked > i.Knobs.Applied:
			c.Nacked++
		case i.Current:
			c.Current++
		default:
			c.Behind++
		}
		c.Alive++
	}
	return c
}

// watchedByDefault always holds. It selects the figure that a rollout without a guard shows.
const watchedByDefault = "unserved <= 100%"

func (s *Server) rollout(r *http.Request) (any, error) {
	id := r.PathValue("id")
	ro, ok := s.cfg.State.Rollout(id)
	if !ok {
		return nil, refuse(keeperapi.CodeRollout, "there is no rollout %q; see pushctl knob rollout list", clip(id, 100))
	}
	ro.Tokens = withoutHashes(ro.Tokens)
	out := keeperapi.RolloutInfo{Rollout: ro, NowMS: s.cfg.Now()}
	s.cfg.Sessions.DescribeUsers(&out)
	seen := s.cfg.Sessions.Seen()
	expr, err := guard.Parse(cmp.Or(guard.Upgrade(ro.Guard), watchedByDefault))
	if err != nil {
		expr = nil
	}
	var rest []map[string]float64
	for _, n := range s.cfg.State.Nodes() {
		at, connected := seen[n.ID]
		switch {
		case slices.Contains(ro.Nodes, n.ID), ro.All && ro.Scope.Covers(n.ID, n.Labels) && !n.Dead:
			if len(out.Reached) < keeperapi.NamesMax {
				out.Reached = append(out.Reached, rolloutNode(n.ID, at, ro.Revision, expr))
			}
		case connected:
			rest = append(rest, at.Figures)
		}
	}
	if expr != nil {
		out.Baseline = baseline(expr, rest)
	}
	return out, nil
}

func rolloutNode(id string, at nodes.Seen, revision uint64, expr *guard.Expr) keeperapi.RolloutNode {
	n := keeperapi.RolloutNode{Node: id, Applied: at.Applied >= revision, OK: true}
	if expr != nil && at.Figures != nil {
		o := expr.Eval(at.Figures)
		n.OK, n.Figures = o.Holds, o.Figures
	}
	return n
}

// baseline is what the guard sees at the median of the untouched nodes.
func baseline(expr *guard.Expr, figures []map[string]float64) string {
	if len(figures) == 0 {
		return ""
	}
	median := map[string]float64{}
	for _, name := range expr.Names() {
		var all []float64
		for _, f := range figures {
			if v, ok := f[name]; ok {
				all = append(all, v)
			}
		}
		if slices.Sort(all); len(all) > 0 {
			median[name] = all[len(all)/2]
		}
	}
	if len(median) == 0 {
		return ""
	}
	return expr.Eval(median).Figures
}
