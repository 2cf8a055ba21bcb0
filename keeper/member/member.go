// Package member wires one keeper together: the replicated log, the state, the
// API, and what a leader does. A daemon runs one, and so does a gateway that
// was given no keepers.
package member

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/localuser"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/keeper/acme"
	"github.com/pushfleet/pushfleet/keeper/api"
	"github.com/pushfleet/pushfleet/keeper/nodes"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/keeper/store"
	"github.com/pushfleet/pushfleet/keeper/trust"
	"github.com/pushfleet/pushfleet/keeper/watch"
)

// Config is what a member needs; it does not change.
type Config struct {
	Store            store.Config     // Machine is set by the member
	API              []string         // TCP addresses to serve; may be empty
	APIAdvertise     string           // what nodes are told; "" = the first API listener's address
	APITLS           *tls.Config      // nil = plain, on loopback only
	Socket           string           // unix socket; "" = none
	UnknownVariables []string         // for the status
	Inside           string           // node that it is a part of; "" for a process of its own
	Log              *slog.Logger     // nil = discard
	Timing           nodes.Timing     // zero = nodes.DefaultTiming
	Wall             func() time.Time // the wall clock; nil = the system's

	Certificates map[string]*tlsfile.Source // that Status reports, by flag
	Identity     identity.Dir               // of a keeper from pushctl init or join; "" = its certificates are not renewed
	Address      string                     // see identity.Config
}

// Member is one running keeper.
type Member struct {
	cfg     Config
	log     *slog.Logger
	began   time.Time
	state   *state.State
	hub     *watch.Hub
	machine *watch.Machine
	store   *store.Store
	nodes   *nodes.Sessions
	trust   *trust.Service
	acme    *acme.Manager
	renewer *identity.Renewer // nil without an identity
	clock   *Clock
	propose hist.Shared // from proposing a command to its answer
	api     *api.Server
	addr    string // of the first API listener
	servers []*http.Server
	cancel  context.CancelFunc
	work    sync.WaitGroup // what a leader does
	serving sync.WaitGroup

	timeline *timeline.Log
}

// commandMax bounds a replicated command; a leader's report of many nodes is
// the largest.
const commandMax = state.CommandBytesMax

// Open starts a member and returns when its listeners are open; it finds the
// other members in the background. Stop ends it.
func Open(cfg Config) (*Member, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Timing == (nodes.Timing{}) {
		cfg.Timing = nodes.DefaultTiming()
	}
	m := &Member{cfg: cfg, log: cfg.Log, began: time.Now(), state: state.New(), hub: &watch.Hub{}, clock: NewClock(cfg.Wall)}
	if err := m.openIdentity(); err != nil {
		return nil, err
	}
	cfg.Store = m.cfg.Store
	cfg.Store.Revoked = m.revoked
	cfg.Store.CheckCaller = localuser.CheckPrivileged // the Raft port carries API requests too, and trusts their identity
	listeners, err := m.listen()
	if err != nil {
		return nil, err
	}
	m.machine = m.hub.Machine(m.state)
	cfg.Store.Machine, cfg.Store.CommandMax, cfg.Store.Log = m.machine, commandMax, cfg.Log
	if m.store, err = store.Open(cfg.Store); err != nil {
		for _, d := range listeners {
			err = errors.Join(err, d.Close())
		}
		return nil, err
	}
	m.timeline = timeline.NewLog(cfg.Log)
	m.timeline.Open(cfg.Store.Dir)
	m.build()
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	m.serve(append(listeners, listener{m.store.Streams(), api.ViaMember}))
	m.work.Go(func() { m.lead(ctx) }) // ended by Stop
	m.work.Go(func() { m.remember(ctx) })
	m.work.Go(func() { m.watchChanges(ctx) })
	if m.renewer != nil {
		m.work.Go(func() { m.renewer.Run(ctx) })
		m.work.Go(func() { m.trust.WatchFormer(ctx) })
	}
	return m, nil
}

func (m *Member) build() {
	id := m.cfg.Store.ID
	m.nodes = nodes.New(nodes.Config{State: m.state, Hub: m.hub, Propose: m.Propose, Now: m.clock.Now, Member: id,
		Cluster: func() string { return m.store.Stats().Cluster }, Log: m.log, Timing: m.cfg.Timing, Inside: m.cfg.Inside,
		RolloutMoved: func(ctx context.Context, id string) { m.api.RolloutMoved(ctx, id) }})
	m.trust = trust.New(trust.Config{Member: m, State: m.state, Hub: m.hub, Sessions: m.nodes, Now: m.clock.Now, Log: m.log,
		Seed: m.seedFile(), Identity: m.cfg.Identity, DropRevoked: m.store.DropRevoked})
	m.acme = m.newACME()
	m.api = api.New(api.Config{Member: m, ACME: m.acme, Trust: m.trust, Advertise: m.APIAddr(), State: m.state, Hub: m.hub, Sessions: m.nodes,
		Now: m.clock.Now, Stats: m.store.Stats, Proposals: m.propose.Copy, Timeline: m.timeline, Log: m.log})
}

// APIAddr is where nodes reach this member's API.
func (m *Member) APIAddr() string {
	switch {
	case m.cfg.APIAdvertise != "":
		return m.cfg.APIAdvertise
	case m.addr != "":
		return m.addr
	}
	return m.cfg.Socket
}

// RaftAddr is where other members reach this one.
func (m *Member) RaftAddr() string { return m.store.Addr() }

// Ready waits until this member belongs to a cluster that has a leader.
func (m *Member) Ready(ctx context.Context) error { return m.store.Ready(ctx) }

// Stop hands the leadership over, sends nodes and watchers away and closes.
// ctx bounds the handing over.
func (m *Member) Stop(ctx context.Context) error {
	if m.Leads() {
		m.nodes.RecordWrites(ctx)
	}
	err := m.handOver(ctx)
	m.cancel()
	m.work.Wait()
	m.api.Close()
	m.timeline.Close()
	err = errors.Join(err, m.store.Stop(ctx))
	for _, s := range m.servers {
		short, cancel := context.WithTimeout(ctx, time.Second)
		if s.Shutdown(short) != nil {
			s.Close()
		}
		cancel()
	}
	m.serving.Wait()
	return err
}

// handOver gives the leadership away before the API closes, so that nodes and
// changes that come meanwhile are sent to the next leader.
func (m *Member) handOver(ctx context.Context) error {
	if !m.Leads() || m.alone() {
		return nil
	}
	if err := m.store.Transfer(ctx, ""); err != nil {
		m.log.Warn("cannot transfer the leadership before stopping", "err", err)
	}
	return nil
}

func (m *Member) alone() bool {
	for _, o := range m.store.Members() {
		if o.Voter && o.ID != m.cfg.Store.ID {
			return false
		}
	}
	return true
}

// alonePatience is how long a member that starts waits for a leader until it
// shows what its disk holds: more than an election takes.
const alonePatience = 2 * time.Second

// remember lets who asks this member see more than nothing when too few others
// run, and lets the bearers of tokens in.
func (m *Member) remember(ctx context.Context) {
	waiting, late := context.WithTimeout(ctx, alonePatience)
	defer late()
	if m.store.Ready(waiting) == nil || ctx.Err() != nil {
		return
	}
	disk := state.New()
	if err := m.store.Replay(disk); err != nil {
		m.log.Warn("cannot read the state on disk", "err", err)
		return
	}
	m.machine.Show(disk)
}

// lead does a leader's work whenever this member leads, until ctx ends.
func (m *Member) lead(ctx context.Context) {
	for ctx.Err() == nil {
		l, changed := m.store.Leadership()
		if l.ID != "" {
			m.machine.Follow()
		}
		if !l.Self {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		m.leadTerm(ctx, l.Term)
	}
}

func (m *Member) leadTerm(ctx context.Context, term uint64) {
	reign, end := context.WithCancel(ctx)
	defer end()
	var work sync.WaitGroup
	work.Go(func() { // ends with the reign, or ends it
		for {
			l, changed := m.store.Leadership()
			if !l.Self || l.Term != term {
				end()
				return
			}
			select {
			case <-changed:
			case <-reign.Done():
				return
			}
		}
	})
	if err := m.store.Linearize(reign); err != nil {
		m.log.Debug("leadership not confirmed", "err", err)
		pause(reign, 20*time.Millisecond)
	} else if v := m.state.Unread(); v != 0 {
		m.log.Error("this keeper's release is too old to read data written by the other keepers: upgrade it", "version", v)
		_ = m.store.Transfer(reign, "") // to whoever can; without others it is asked again
		pause(reign, time.Second)
	} else {
		work.Go(func() { m.trust.Run(reign) })
		work.Go(func() { m.trust.KeepHosts(reign) })
		work.Go(func() { m.seedItems(reign) })
		work.Go(func() { m.acme.Run(reign) })
		m.nodes.Open(reign, func() string { return m.successor(ctx) })
	}
	end()
	work.Wait()
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// successor is where nodes should go now, "" if nobody leads yet.
func (m *Member) successor(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return m.api.LeaderAPI(ctx)
}

// Leads tells whether this member leads, and can: one whose release is too old
// for what was written does not know what it would say.
func (m *Member) Leads() bool {
	l, _ := m.store.Leadership()
	return l.Self && m.state.Unread() == 0
}

// supports returns a refusal unless all keepers read the commands of a version.
func (m *Member) supports(ctx context.Context, version int) error {
	if version <= state.VersionBase {
		return nil
	}
	err := m.store.Readable(ctx, version)
	if errors.Is(err, store.ErrOldMember) {
		return &keeperapi.Error{Code: keeperapi.CodeVersion, Message: "this operation needs a newer release on all keepers: " + err.Error()}
	}
	return m.apiError(err)
}

// Propose commits a command, stamps its time, and returns the state's answer.
func (m *Member) Propose(ctx context.Context, c state.Command) (keeperapi.Result, error) {
	if err := m.supports(ctx, c.Needs()); err != nil {
		return keeperapi.Result{}, err
	}
	c.At = m.clock.Now()
	text, err := state.Encode(c)
	if err != nil {
		return keeperapi.Result{}, &keeperapi.Error{Code: keeperapi.CodeTooLong, Message: err.Error()}
	}
	begin := time.Now()
	_, answer, err := m.store.Apply(ctx, text)
	if err != nil {
		return keeperapi.Result{}, m.apiError(err)
	}
	m.propose.Record(int64(time.Since(begin)))
	var r keeperapi.Result
	if err := json.Unmarshal(answer, &r); err != nil {
		return r, fmt.Errorf("decode the state machine's result: %w", err)
	}
	return r, nil
}

// Linearize returns once the state holds all that was acknowledged before.
func (m *Member) Linearize(ctx context.Context) error {
	m.machine.Follow()
	return m.apiError(m.store.Linearize(ctx))
}

// apiError puts the store's errors in the form of the API.
func (m *Member) apiError(err error) error {
	if err == nil {
		return nil
	}
	e := &keeperapi.Error{Message: err.Error()}
	leader, elsewhere := errors.AsType[store.ErrNotLeader](err)
	switch {
	case elsewhere && leader.ID == "":
		e.Code, e.Message = keeperapi.CodeNoLeader, "the keepers currently have no leader, so nothing was changed; try again, or see pushctl keeper status"
	case elsewhere:
		e.Code = keeperapi.CodeNotLeader
	case errors.Is(err, store.ErrOutcomeUnknown):
		e.Code = keeperapi.CodeUnknownState
		e.Message += ": the change may or may not be applied; check before trying again"
	case errors.Is(err, store.ErrBusy), errors.Is(err, store.ErrShutdown), errors.Is(err, store.ErrTransfer):
		e.Code = keeperapi.CodeBusy
	default:
		return err
	}
	return e
}

// DialLeader opens a stream to the leader's API.
func (m *Member) DialLeader(ctx context.Context) (net.Conn, error) { return m.store.DialLeader(ctx) }

// Remove takes a member out of the cluster. A leader that is asked to remove
// itself hands over first and then answers not_leader.
func (m *Member) Remove(ctx context.Context, id string) error {
	return m.apiError(m.store.Remove(ctx, id))
}

// Transfer hands the leadership over.
func (m *Member) Transfer(ctx context.Context, id string) error {
	return m.apiError(m.store.Transfer(ctx, id))
}

// Snapshot writes a snapshot now.
func (m *Member) Snapshot(ctx context.Context) error { return m.apiError(m.store.Snapshot(ctx)) }

// Status is this member as it sees itself.
func (m *Member) Status() keeperapi.Status {
	s := m.store.Stats()
	revision, values, _ := m.state.Marks()
	out := keeperapi.Status{ID: s.ID, Cluster: s.Cluster, Version: build.String(), Role: string(s.Role), Embedded: m.cfg.Inside != "",
		LeaderID: s.LeaderID, Term: s.Term, Revision: revision, ValuesRevision: values, LogIndex: s.LastIndex,
		Committed: s.Committed, SnapshotIndex: s.SnapshotIndex, LogKind: "wal",
		UptimeMS: time.Since(m.began).Milliseconds(), Members: []keeperapi.Member{}, DiskFree: s.DiskFree, Certificates: m.certificates()}
	out.UnknownVariables = m.cfg.UnknownVariables
	out.HostProblems = m.trust.HostProblems()
	m.trust.DescribeHosts(&out)
	if m.Leads() {
		out.ACME = m.acme.Status()
		out.TooOld = m.nodes.TooOld()
	}
	for _, o := range m.store.Members() {
		one := keeperapi.Member{ID: o.ID, Address: o.Address, Voter: o.Voter, Leader: o.Leader, Known: o.Health.Known,
			OK: o.Health.OK, Lag: o.Health.Lag, Reason: o.Health.Reason, DiskFree: o.Health.DiskFree}
		if !o.Health.Since.IsZero() {
			one.SinceMS = keeperapi.TimeOf(o.Health.Since)
		}
		out.Members = append(out.Members, one)
	}
	return out
}

// Metrics writes the keeper_… families, for the page of the process that this
// member is in. A keeper of its own also serves them as GET /metrics.
func (m *Member) Metrics(p *prom.Page) { m.api.Metrics(p) }
