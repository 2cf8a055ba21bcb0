package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// form makes this member part of a cluster and then returns. Each attempt looks
// at the world anew, so that it can be interrupted anywhere.
//
// Two halves cannot found two clusters: only one member may, the one with the
// first address of the list, and only when every address of the list answers,
// has no state and has the same list. A member that lost its disk therefore
// never founds a second cluster while one of the others remembers the first.
func (s *Store) form(ctx context.Context) {
	said := ""
	for {
		err := s.formStep(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if errors.Is(err, errRemoved) {
			s.log.Error("this keeper is no longer a cluster member", "err", err)
			return
		}
		if err.Error() != said {
			said = err.Error()
			s.log.Info("this keeper has not joined a cluster yet", "why", err)
		}
		pause := backoff.Between(s.cfg.Timing.Retry/2, s.cfg.Timing.Retry*3/2)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

var errRemoved = errors.New("this member was removed from the cluster; to bring it back, empty its state directory and start it again")

// formStep returns nil when this member is in the configuration at its address.
func (s *Store) formStep(ctx context.Context) error {
	if s.hasState() {
		return s.rejoin(ctx)
	}
	if s.cfg.Expect == 0 {
		if len(s.cfg.Join) == 0 {
			return errors.New("no cluster to join: set --join, or --bootstrap-expect to create a cluster")
		}
		return s.join(ctx)
	}
	answers, err := s.ask(ctx, s.founders())
	if slices.ContainsFunc(answers, func(r reply) bool { return r.HasState }) {
		return s.join(ctx)
	}
	if err != nil {
		return err
	}
	if err := mayFound(s.founders(), s.cfg.Expect, answers); err != nil {
		return err
	}
	if s.founders()[0] != s.link.advertise {
		return fmt.Errorf("waiting for %s to form the cluster", s.founders()[0])
	}
	return s.found(ctx, answers)
}

// rejoin is for a member with state.
func (s *Store) rejoin(ctx context.Context) error {
	me, in := s.member(s.cfg.ID)
	switch {
	case in && me.Address == s.link.advertise:
		return s.ident.change(func(d *identityData) { d.Joined = true })
	case !in && s.ident.get().Joined && !s.cfg.Rejoin:
		return errRemoved
	case in && s.raft.State() == raft.Leader:
		return s.await(ctx, s.raft.AddVoter(raft.ServerID(s.cfg.ID), raft.ServerAddress(s.link.advertise), 0, s.cfg.Timing.RPC))
	case in && s.otherVoters() == 0:
		return errors.New("this member has a new address, which it records once it has elected itself")
	case len(s.cfg.Join) == 0 && in:
		return fmt.Errorf("the cluster knows this member by its old address %s, not by %s: set --join so that the member can announce its new address", me.Address, s.link.advertise)
	case len(s.cfg.Join) == 0:
		return errors.New("the leader has not admitted this member yet")
	}
	// To note a new address the leader takes this member out for a moment,
	// which must not look like a removal if the leader dies then.
	if err := s.ident.change(func(d *identityData) { d.Joined = false }); err != nil {
		return err
	}
	return s.join(ctx)
}

// ask collects the status of the addresses. The error names those who did not
// answer.
func (s *Store) ask(ctx context.Context, addresses []string) ([]reply, error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timing.RPC)
	defer cancel()
	type got struct {
		reply
		err error
	}
	results := make(chan got, len(addresses))
	for _, a := range addresses {
		s.work.Go(func() { // bounded by ctx
			if a == s.link.advertise {
				results <- got{s.status(), nil}
				return
			}
			r, err := s.link.call(ctx, a, call{Kind: callStatus, ID: s.cfg.ID, Address: s.link.advertise})
			results <- got{r, err}
		})
	}
	var answers []reply
	var errs []error
	for range addresses {
		if r := <-results; r.err != nil {
			errs = append(errs, r.err)
		} else {
			answers = append(answers, r.reply)
		}
	}
	slices.SortFunc(answers, func(a, b reply) int { return strings.Compare(a.Address, b.Address) })
	return answers, errors.Join(errs...)
}

// mayFound tells whether these answers, one from each address, allow a new
// cluster.
func mayFound(founders []string, expect int, answers []reply) error {
	if len(founders) != expect {
		return fmt.Errorf("expecting %d founding members, but the join list has %d including this member: %s; list exactly the founding members, and let others join later without --bootstrap-expect",
			expect, len(founders), strings.Join(founders, ", "))
	}
	ids := map[string]string{}
	for i, r := range answers {
		switch {
		case i >= len(founders) || r.Address != founders[i]:
			return fmt.Errorf("the member at %s advertises the address %s: list members by their advertised addresses", founders[min(i, len(founders)-1)], r.Address)
		case !slices.Equal(r.Founders, founders):
			return fmt.Errorf("%s has the founding members [%s], but this member has [%s]: give all founding members the same list",
				r.ID, strings.Join(r.Founders, ", "), strings.Join(founders, ", "))
		case ids[r.ID] != "":
			return fmt.Errorf("%s and %s are both named %s: give each member its own id", ids[r.ID], r.Address, r.ID)
		}
		ids[r.ID] = r.Address
	}
	if len(answers) != len(founders) {
		return fmt.Errorf("waiting for the founding members: only %d of %d have responded", len(answers), len(founders))
	}
	return nil
}

// found gives all the new cluster's name and then writes the first entry. Who
// has taken the name and has no state can still take another.
func (s *Store) found(ctx context.Context, answers []reply) error {
	if s.ident.cluster() == "" {
		if err := s.ident.change(func(d *identityData) { d.Cluster = newCluster() }); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timing.RPC)
	defer cancel()
	var first raft.Configuration
	for _, r := range answers {
		first.Servers = append(first.Servers, raft.Server{ID: raft.ServerID(r.ID), Address: raft.ServerAddress(r.Address)})
		if r.Address == s.link.advertise {
			continue
		}
		c := call{Kind: callFound, ID: s.cfg.ID, Address: s.link.advertise, Cluster: s.ident.cluster()}
		a, err := s.link.call(ctx, r.Address, c)
		if err == nil && a.Error != "" {
			err = fmt.Errorf("%s %s", r.ID, a.Error)
		}
		if err != nil {
			return fmt.Errorf("bootstrap the cluster: %w", err)
		}
	}
	if err := s.await(ctx, s.raft.BootstrapCluster(first)); err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	s.log.Info("cluster bootstrapped", "cluster", s.ident.cluster(), "members", len(answers))
	return s.rejoin(ctx)
}

// join asks the listed members, and whom they name as leader, to let this
// member in. Only the leader's answer names the cluster, and without that name
// nobody can make this member vote: so a member that came back with an empty
// directory is out of the configuration before it can vote a second time.
func (s *Store) join(ctx context.Context) error {
	var errs []error
	asked := map[string]bool{s.link.advertise: true}
	queue := slices.Clone(s.cfg.Join)
	for len(queue) > 0 && ctx.Err() == nil {
		a := queue[0]
		queue = queue[1:]
		if asked[a] {
			continue
		}
		asked[a] = true
		r, err := s.askToJoin(ctx, a)
		if err == nil {
			return errors.New("admitted to the cluster; waiting for its configuration")
		}
		errs = append(errs, err)
		if r.LeaderAddress != "" {
			queue = append([]string{r.LeaderAddress}, queue...)
		}
	}
	return fmt.Errorf("join: %w", errors.Join(append(errs, ctx.Err())...))
}

func (s *Store) askToJoin(ctx context.Context, address string) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*s.cfg.Timing.RPC)
	defer cancel()
	_, reads := s.machine.machine.Versions()
	r, err := s.link.call(ctx, address, call{
		Kind: callJoin, ID: s.cfg.ID, Address: s.link.advertise, Cluster: s.ident.cluster(), Fresh: !s.hasState(), Reads: reads,
	})
	if err != nil {
		return r, err
	}
	if r.Error != "" {
		return r, fmt.Errorf("%s at %s: %s", r.ID, address, r.Error)
	}
	return r, s.ident.change(func(d *identityData) { d.Cluster = r.Cluster })
}

// What members ask one another beside raft.
type callKind string

const (
	callStatus callKind = "status" // who are you and how far
	callFound  callKind = "found"  // we found this cluster together: take its name
	callJoin   callKind = "join"   // let me in, or note my new address
)

// call is one question, reply the answer; JSON on one stream each.
type call struct {
	Kind    callKind `json:"kind"`
	ID      string   `json:"id"`
	Address string   `json:"address"`
	Cluster string   `json:"cluster,omitempty"`
	Fresh   bool     `json:"fresh,omitempty"` // join: the caller's log is empty
	Reads   int      `json:"reads,omitempty"` // newest version of commands; 0, of the first release, is 1
}

type reply struct {
	Error         string   `json:"error,omitempty"`
	ID            string   `json:"id"`
	Address       string   `json:"address"`
	Cluster       string   `json:"cluster,omitempty"` // join: which one it is now in
	Process       string   `json:"process,omitempty"` // random for each run
	HasState      bool     `json:"has_state"`
	Founders      []string `json:"founders,omitempty"` // sorted addresses, if it wants to found
	Role          Role     `json:"role"`
	LeaderID      string   `json:"leader_id,omitempty"`
	LeaderAddress string   `json:"leader_address,omitempty"`
	Term          uint64   `json:"term"`
	LastIndex     uint64   `json:"last_index"`
	Committed     uint64   `json:"committed"`
	Applied       uint64   `json:"applied"`
	Reads         int      `json:"reads,omitempty"`   // as in call
	Trouble       string   `json:"trouble,omitempty"` // why the disk refused the last write
	DiskFree      uint64   `json:"disk_free,omitempty"`
}

// answer runs on the link's goroutines.
func (s *Store) answer(c call) reply {
	var err error
	joined := ""
	switch c.Kind {
	case callStatus:
	case callFound:
		err = s.foundWith(c)
	case callJoin:
		if err = s.refuseCopy(c); err == nil {
			err = s.noteMove(c)
		}
		if err != nil {
			break
		}
		ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timing.RPC)
		defer cancel()
		if err = s.letIn(ctx, c); err == nil {
			joined = s.ident.cluster()
		}
	default:
		err = fmt.Errorf("unknown call %q: the members' versions are incompatible", c.Kind)
	}
	r := s.status()
	r.Cluster = joined
	if err != nil {
		r.Error = err.Error()
	}
	return r
}

func (s *Store) status() reply {
	r := reply{
		ID: s.cfg.ID, Address: s.link.advertise, Process: s.process, HasState: s.hasState(), Role: s.State(),
		Term: s.raft.CurrentTerm(), LastIndex: s.raft.LastIndex(),
	}
	r.Applied, _ = s.machine.applied.Get()
	_, r.Reads = s.machine.machine.Versions()
	r.DiskFree = diskFree(s.cfg.Dir)
	r.Committed = s.raft.CommitIndex()
	if err := cmp.Or(s.retry.trouble(), s.disk.log.trouble()); err != nil {
		r.Trouble = err.Error()
	}
	r.LeaderID, r.LeaderAddress = s.Leader()
	if s.cfg.Expect > 0 {
		r.Founders = s.founders()
	}
	return r
}

// hasState tells whether this member has ever been part of a cluster.
func (s *Store) hasState() bool {
	return s.raft.LastIndex() > 0 || s.raft.CurrentTerm() > 0
}

// foundWith takes the name of the cluster that the founder is about to found.
// Until it has done so, it may come with another name.
func (s *Store) foundWith(c call) error {
	founders := s.founders()
	switch {
	case s.hasState():
		return errors.New("this member already has cluster state")
	case s.cfg.Expect == 0 || c.Address != founders[0]:
		return fmt.Errorf("this member is not configured to bootstrap a cluster with %s", c.Address)
	case c.Cluster == "" || len(c.Cluster) > idMax:
		return errors.New("the cluster name is empty or too long")
	}
	return s.ident.change(func(d *identityData) { d.Cluster = c.Cluster })
}

// founders are the addresses that found the cluster together, sorted: the first
// one does it.
func (s *Store) founders() []string {
	list := append(slices.Clone(s.cfg.Join), s.link.advertise)
	slices.Sort(list)
	return slices.Compact(list)
}
