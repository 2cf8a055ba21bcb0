package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/system/build"
)

// Survey asks the keepers and nodes of a fleet for their state, as often as needed. Unlike other
// commands it carries on with whatever answers.
type Survey struct {
	follow  sync.Once
	o       *Options
	named   []string // the keepers that flags, environment or context name
	access  keepers  // their credentials
	keepers []*Fleet // one client for each address
	clients map[[2]string]*pushdapi.Client
	places  []string // where this machine's node may listen
	host    bool     // the credentials are those of this host

	mu        sync.Mutex
	nodesUp   []Responder // as of the last Look
	keepersUp map[string]*Fleet
}

// Responder is a node that has responded.
type Responder struct {
	Name   string
	Client *pushdapi.Client
}

// Responders returns the nodes, and the keepers by ID, that responded to the last Look.
func (s *Survey) Responders() ([]Responder, map[string]*Fleet) { return s.nodesUp, s.keepersUp }

// restartGap is how long a node that restarts may be without a process that listens.
const (
	restartGap  = time.Second
	restartPoll = 100 * time.Millisecond
)

// askNode is AskNode, and remembers a node that responds. While the node refuses or closes
// connections, it asks again for as long as patience.
func (s *Survey) askNode(ctx context.Context, c *pushdapi.Client, patience time.Duration) health.Node {
	n := s.o.AskNode(ctx, c)
	for waited := time.Duration(0); waited < patience && (n.Err == causeNotRunning || n.Err == causeHungUp) && ctx.Err() == nil; waited += restartPoll {
		time.Sleep(restartPoll)
		n = s.o.AskNode(ctx, c)
	}
	if n.Stats != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.nodesUp = append(s.nodesUp, Responder{n.Name, c})
	}
	return n
}

// keeperTimeout limits the wait for the other keepers once the first has answered.
const keeperTimeout = 2 * time.Second

// Survey prepares to ask the fleet that the flags name, or else the fleet of this host. Call Close afterwards.
func (o *Options) Survey() (*Survey, error) {
	s, f := o.newSurvey(), o.find
	if len(f.nodes) > 0 && f.context == "" && f.keepers.addrs == nil { // the default keepers may be another fleet's
		return s, nil
	}
	k, _, err := credentials(f.keepers, false, f.context, o.Getenv, o.config)
	if err == nil {
		f.show, err = o.shown(k)
	}
	if err != nil {
		return nil, err
	}
	addrs := k.addrs
	if s.named = addrs; addrs == nil && o.Named == nil {
		if local, err := findKeeper(f.ctx, defaultKeepers(o.Getenv, os.Geteuid())); err == nil {
			addrs = []string{local}
		}
		switch host, err := hostAccess("/"); {
		case err == errLeft:
			return nil, err
		case err == nil && k.token == "" && k.tokenFile == "":
			return s.asHost(host, "/run/keeper/keeper.sock")
		}
	}
	s.access = k
	if err := s.openKeepers(f.ctx, addrs); err != nil {
		return nil, err
	}
	return s, nil
}

// SurveyHost is Survey for the fleet of a host that was set up with --root.
func (o *Options) SurveyHost(root string) (*Survey, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	host, err := hostAccess(root)
	if err == errLeft {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use the host in %s: %w; check --root, and that its node has started", root, err)
	}
	s := o.newSurvey()
	s.places = []string{filepath.Join(root, "run/pushd/admin.sock")}
	return s.asHost(host, filepath.Join(root, "run/keeper/keeper.sock"))
}

func (o *Options) newSurvey() *Survey {
	return &Survey{o: o, clients: map[[2]string]*pushdapi.Client{}, places: defaultNodes(o.Getenv, os.Geteuid())}
}

// asHost makes the survey use the host's credentials. It also asks the socket, which a keeper of any release answers.
func (s *Survey) asHost(host keepers, socket string) (_ *Survey, err error) {
	s.access, s.host = host, true
	s.o.find.show, err = s.o.shown(host)
	if err != nil {
		return nil, err
	}
	addrs := host.addrs
	if _, err := os.Stat(socket); err == nil {
		addrs = append([]string{socket}, addrs...)
	}
	return s, s.openKeepers(s.o.find.ctx, addrs)
}

// openKeepers replaces the clients of the keepers.
func (s *Survey) openKeepers(ctx context.Context, addrs []string) error {
	var opened []*Fleet
	for _, addr := range addrs {
		keeper, err := s.o.fleet(ctx, keepers{addrs: []string{addr}, also: s.access.also}.or(s.access))
		if err != nil {
			return err
		}
		keeper.guessed = s.named == nil
		opened = append(opened, keeper)
	}
	for _, k := range s.keepers {
		k.Close()
	}
	s.keepers = opened
	return nil
}

// Close closes all connections.
func (s *Survey) Close() {
	for _, k := range s.keepers {
		k.Close()
	}
	for _, c := range s.clients {
		c.Close()
	}
}

// followKeepers updates the context through a keeper that has a leader. The cache of nodes is indexed by the keepers.
// It reports whether the survey now asks other addresses.
func (s *Survey) followKeepers(ctx context.Context, v *health.View, known []keeperapi.NodeInfo) bool {
	i := slices.IndexFunc(v.Keepers, func(k health.Keeper) bool { return k.Status.LeaderID != "" })
	if i < 0 {
		return false
	}
	c, name, saved := s.o.savedContext()
	fromContext := saved && slices.Equal(s.named, c.Contexts[name].Keepers)
	keepers := s.keepersUp[v.Keepers[i].Status.ID].followKeepers(ctx)
	if keepers == nil {
		return false
	}
	s.o.rememberNodes(keepers, known)
	if !fromContext || slices.Equal(keepers, s.named) || s.openKeepers(ctx, keepers) != nil {
		return false
	}
	s.named = keepers
	return true
}

// Look asks everybody once. It fails only if there is nobody to ask, or the token is refused.
func (s *Survey) Look(ctx context.Context) (*health.View, error) {
	v := &health.View{}
	s.nodesUp, s.keepersUp = nil, map[string]*Fleet{}
	known, err := s.askKeepers(ctx, v)
	if err != nil {
		return nil, err
	}
	var here *health.Node
	switch {
	case s.o.Named != nil:
		known = nil
	case known == nil && s.named != nil:
		var listed time.Time
		if known, listed = s.o.recallNodes(s.named); known != nil {
			v.Unseen = append(v.Unseen, "nodes that joined after "+listed.Local().Format(time.DateTime)+", when the keepers last listed them")
		} else {
			v.Unseen = append(v.Unseen, "the nodes, because the keepers did not list them: give their addresses with --node")
		}
	case s.named != nil:
		s.o.rememberNodes(s.named, known)
		moved := false
		s.follow.Do(func() { moved = s.followKeepers(ctx, v, known) })
		if moved {
			return s.Look(ctx)
		}
	}
	if s.o.Named == nil && s.named == nil { // the node of this machine may have no address that the keepers know
		addr, err := findNode(ctx, s.places)
		if err == nil {
			here = new(s.askNode(ctx, s.client("", addr, func() *pushdapi.Client { return s.o.Client(addr) }), restartGap))
		} else if len(s.keepers) == 0 {
			return nil, err
		}
	}
	v.Nodes = s.askNodes(ctx, known, here)
	if len(v.Keepers) == 0 && v.KeepersErr == "" && v.KeepersRefusal == "" && slices.ContainsFunc(v.Nodes, followsKeepers) {
		v.Unseen = append(v.Unseen, "the keepers: give their addresses with --keeper or --context")
	}
	v.Now = s.o.Now()
	return v, nil
}

// isRefusal reports whether a keeper runs, but rejects the caller.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*keeperapi.Error](err)
	return ok && e.Status < http.StatusInternalServerError
}

func isLeaderless(err error) bool {
	e, ok := errors.AsType[*keeperapi.Error](err)
	return ok && e.Code == keeperapi.CodeNoLeader
}

func followsKeepers(n health.Node) bool {
	return n.Stats != nil && n.Stats.Follow.Mode == pushdapi.FollowKeepers
}

// askKeepers fills in the keepers of v, and returns the nodes that they know; nil if they cannot tell.
func (s *Survey) askKeepers(ctx context.Context, v *health.View) ([]keeperapi.NodeInfo, error) {
	answers, errs := make([]health.Keeper, len(s.keepers)), make([]error, len(s.keepers))
	round, cancel := context.WithCancel(ctx)
	defer cancel()
	hurry := sync.OnceFunc(func() { time.AfterFunc(keeperTimeout, cancel) })
	var all sync.WaitGroup
	for i, k := range s.keepers {
		all.Go(func() {
			a := &answers[i]
			a.Sent = s.o.Now()
			if a.Status, errs[i] = k.Status(round); errs[i] == nil {
				a.Received = s.o.Now()
				hurry()
			}
		})
	}
	all.Wait()
	best, silent := -1, []string(nil)
	for i, a := range answers {
		if errs[i] != nil {
			if s.named != nil {
				silent = append(silent, s.named[i])
			}
			continue
		}
		if !slices.ContainsFunc(v.Keepers, func(k health.Keeper) bool { return k.Status.ID == a.Status.ID }) {
			v.Keepers, s.keepersUp[a.Status.ID] = append(v.Keepers, a), s.keepers[i]
		}
		if best < 0 || a.Status.LeaderID == a.Status.ID || answers[best].Status.LeaderID == "" && a.Status.LeaderID != "" {
			best = i
		}
	}
	if best < 0 && len(errs) > 0 {
		switch i := slices.IndexFunc(errs, isRefusal); {
		case i < 0 && slices.ContainsFunc(errs, isLeaderless):
			v.KeepersRefusal, v.Leaderless = "the keepers cannot check permissions without a leader", true
		case i < 0:
			v.KeepersErr = KeeperCause(errs[0])
		case s.o.Named == nil && !s.host:
			s.keepers[i].Need = keeperapi.RoleRead
			return nil, s.keepers[i].Advised(ctx, errs[i])
		default:
			v.KeepersRefusal = KeeperCause(errs[i])
		}
	}
	if best < 0 {
		return nil, nil
	}
	if silent != nil {
		v.Unseen = append(v.Unseen, "the clock and certificates of the keeper at "+health.Names(silent))
	}
	led := answers[best].Status.LeaderID != ""
	known, err := s.keepers[best].Nodes(ctx, keeperapi.Read{Stale: !led || answers[best].Status.LeaderID == answers[best].Status.ID})
	if err != nil || !led && len(known) == 0 { // a keeper that has restarted without a leader may know nothing
		if s.named == nil {
			v.Unseen = append(v.Unseen, "the other nodes: this machine's keeper cannot list them")
		}
		return nil, nil
	}
	return append([]keeperapi.NodeInfo{}, known...), nil
}

// askNodes asks the named or known nodes at once. here is the response of this machine's node, or nil.
func (s *Survey) askNodes(ctx context.Context, known []keeperapi.NodeInfo, here *health.Node) []health.Node {
	nodes := make([]health.Node, len(s.o.Named)+len(known))
	var all sync.WaitGroup
	for i, addr := range s.o.Named {
		c := s.client("", addr, func() *pushdapi.Client { return s.o.Client(addr) })
		all.Go(func() { nodes[i] = s.askNode(ctx, c, restartGap) })
	}
	for i := range known {
		k, n := &known[i], &nodes[len(s.o.Named)+i]
		if here != nil && here.Name == k.ID {
			*n, here = *here, nil
			n.Dead = k.DeadForMS > 0
			continue
		}
		c := s.client(k.ID, fmt.Sprint(k.Address, k.DeadForMS > 0), func() *pushdapi.Client { return s.o.found(k) })
		all.Go(func() {
			patience := restartGap
			if k.DeadForMS > 0 {
				patience = 0
			}
			*n = s.askNode(ctx, c, patience)
			n.Alive, n.LastSeen = k.DeadForMS == 0 && (n.Alive || k.Connected), k.Seen.Go()
			n.Dead = k.DeadForMS > 0
			if k.DeadForMS == 0 {
				n.ExhaustedQuota = k.Load[pushdapi.LoadExhaustedQuota]
			}
			if k.Connected && n.Stats == nil { // the other nodes refuse its links, even if the keepers accept it
				n.TooOld = cmp.Or(n.TooOld, build.Check("the node "+k.ID, k.Version))
			}
			if k.DeadForMS > 0 && !strings.Contains(k.Address, "://") {
				n.Err = "the keepers have lost contact with the node"
			}
		})
	}
	all.Wait()
	if here != nil {
		nodes = append(nodes, *here)
	}
	slices.SortStableFunc(nodes, func(a, b health.Node) int { return cmp.Compare(a.Name, b.Name) })
	return nodes
}

// client keeps connections open from one look to the next.
func (s *Survey) client(name, addr string, open func() *pushdapi.Client) *pushdapi.Client {
	key := [2]string{name, addr}
	if s.clients[key] == nil {
		s.clients[key] = open()
	}
	return s.clients[key]
}

// AskNode requests a node's stats and notes when the exchange took place.
func (o *Options) AskNode(ctx context.Context, c *pushdapi.Client) health.Node {
	n := health.Node{Name: cmp.Or(c.Name(), c.Addr()), Exchange: health.Exchange{Sent: o.Now()}}
	stats, err := c.Stats(ctx)
	if n.Received = o.Now(); err == nil {
		n.Name, n.Stats = cmp.Or(stats.Node, n.Name), stats
		return n
	}
	refusal, refused := errors.AsType[*pushdapi.Error](err)
	n.Err, n.Alive = Cause(err), refused && refusal.Status < http.StatusInternalServerError || errors.Is(err, os.ErrPermission) || isTLS(err)
	if refused && refusal.Status == http.StatusUnauthorized && !c.SendsToken() {
		n.Err = "no token was given; pass one with --token-file or PUSHCTL_TOKEN (the read role is enough)"
	}
	if errors.Is(err, build.ErrTooOld) {
		n.TooOld = err
	}
	if errors.Is(err, errNoAPI) {
		n.Err, n.Alive = errNoAPI.Error(), true
	}
	return n
}
