// Package storelife decides what a node does next with its store directory. All its functions are pure.
//
// The node gathers Facts, calls Next, executes the action, and repeats that until the action is Wait. It may crash or
// stop after any action, so no decision relies on an earlier one, except through the Label on the disk.
package storelife

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
)

// Facts is all that a node knows about its directory and its fleet.
type Facts struct {
	Node, Shard string
	Peers       *keeperapi.Peers // nil on a node that stands alone
	Offer       keeperapi.StoreOffer
	Label       Label
	Role        storeplan.Role // as last announced
	Open        int            // the number of copies of the store that the node serves: 1, 3, or 0 while it is closed

	Barred bool // the node is stopping, or the keepers have rejected it
	Busy   bool // another action is under way
	// Met says that the node knows the fleet's secret, or has waited long enough for it.
	Met bool
	// Quorum says that the replica has its address, and that enough other replicas are known for it to start.
	Quorum  bool
	Reached []string // the other nodes to which it has a link

	Stored     bool // messages were stored since the last Count
	Slow       bool // the store is large, and this process has neither opened it nor tried to Recover it
	Crashed    bool // the directory had Label.Uncounted when the process started, and was not counted since
	Inspection Inspection
	Damaged    bool // the node has asked the keepers to rebuild this directory
	// Unreadable says that the server has just failed to open the replica. The node then uses the other two replicas.
	Unreadable bool
	Superseded bool // the files of a damaged replica are still on the disk

	// Delayed has the actions that the node does not repeat yet, because they have failed or were done just now.
	Delayed []Action
}

// Inspection is the result of Inspect. It is forgotten when the directory opens or is replaced.
type Inspection uint8

// The results.
const (
	NotInspected Inspection = iota
	Untouched
	Written
)

// Action is a step of the life cycle.
type Action uint8

// The actions.
const (
	Wait          Action = iota // until a fact changes
	Announce                    // take Step.Role, and tell the keepers
	Open                        // serve Step.Role.Copies, after writing Label.Opened
	Close                       // stop serving
	Count                       // write Label.Counted
	Relabel                     // write Step.Label
	Inspect                     // find out whether the closed single store has stored anything after Step.Since
	Report                      // set StoreOffer.Loss to Step.Loss, also on disk
	StartEmpty                  // move all files aside, and create the directory Step.Role.Start
	Shrink                      // turn the closed replica into a single store
	Grow                        // check that Step.Joining accept connections, and then set keeperapi.DataGrowing
	Recover                     // do the slow part of Open, while the links to other nodes work
	DeleteDamaged               // delete the files of Facts.Superseded
)

func (a Action) String() string {
	return [...]string{"wait", "announce", "open", "close", "count", "relabel", "inspect", "report", "start empty", "shrink", "grow", "recover", "delete damaged"}[a]
}

// Step is an action with its arguments.
type Step struct {
	Action  Action
	Role    storeplan.Role
	Label   Label
	Since   int64 // ns since 1970
	Loss    string
	Joining []keeperapi.Peer
	// Rebuilds says that StartEmpty replaces a damaged replica, whose files may be deleted if the disk cannot hold both.
	Rebuilds bool
}

// Next returns the node's next step.
func Next(f *Facts) Step {
	if f.Busy {
		return Step{}
	}
	role := RoleOf(f)
	announced := f.announced(role)
	switch {
	case f.Barred && f.Open > 0:
		return Step{Action: Close}
	case f.Barred:
		return f.count(role)
	case f.Role != announced:
		return Step{Action: Announce, Role: announced}
	case f.Open > 0 && f.Open != announced.Copies: // a replica stays open while the others are away
		return Step{Action: Close}
	case f.Offer.Loss != "" && f.record().HasLoss(f.Offer.Loss):
		return Step{Action: Report}
	}
	if step := f.count(role); step.Action != Wait {
		return step
	}
	if f.Open > 0 {
		return f.unlessDelayed(f.whileOpen())
	}
	if IsReady(role) && announced != role {
		if f.Unreadable && role.Copies > 1 {
			return Step{}
		}
		return Step{Action: Recover, Role: role}
	}
	return f.unlessDelayed(f.whileClosed(role))
}

// announced returns as much of a role as the node can fulfil now.
func (f *Facts) announced(role storeplan.Role) storeplan.Role {
	switch {
	case !IsReady(role):
		return storeplan.Role{Spare: role.Spare}
	case f.Unreadable && role.Copies > 1:
		return storeplan.Role{}
	case !f.Slow || f.Open > 0 || f.Peers != nil && storeplan.Undecided(f.store()):
	case role.Copies == 1:
		return storeplan.Role{}
	case role.Copies > 1 && f.Offer.Data == keeperapi.DataReplica && f.Peers.Current: // only the keepers can send gateways to the other two
		return storeplan.Role{Recovering: true}
	}
	return role
}

// IsReady reports whether the directory can take a role as it is.
func IsReady(role storeplan.Role) bool { return role.Start == "" && !role.Shrink }

// RoleOf returns the role that the node's last record gives it.
func RoleOf(f *Facts) storeplan.Role {
	switch {
	case f.Offer.Inbox == 0 || f.Offer.External:
		return storeplan.Role{}
	case f.Peers == nil:
		return storeplan.Role{Copies: 1}
	case !storeplan.Undecided(f.store()):
		return storeplan.RoleOf(f.store(), f.Node, f.Offer)
	}
	return storeplan.UnrecordedRole(f.Offer, f.Peers.List)
}

func (f *Facts) record() *keeperapi.Stores {
	if f.Peers == nil {
		return nil
	}
	return f.Peers.Record
}

func (f *Facts) store() keeperapi.Store { return f.record().Of(f.Shard) }

func (f *Facts) unlessDelayed(step Step) Step {
	if slices.Contains(f.Delayed, step.Action) {
		return Step{}
	}
	return step
}

// count keeps the label's account of the writes. Only a directory that the keepers have seen and accept may count,
// because an outdated copy could otherwise catch up with the record.
func (f *Facts) count(role storeplan.Role) Step {
	switch {
	case f.Peers == nil || f.Label.Dir == "":
	case f.Stored && f.Peers.Current && role.Copies > 0:
		return f.unlessDelayed(Step{Action: Count})
	case f.Open == 0 && !f.Stored && !f.Crashed && f.Label.Uncounted != 0 && f.Offer.Data == keeperapi.DataReplica:
		label := f.Label
		label.Uncounted = 0
		return Step{Action: Relabel, Label: label}
	}
	return Step{}
}

func (f *Facts) whileOpen() Step {
	if f.Superseded && f.Offer.Complete > 0 {
		return Step{Action: DeleteDamaged}
	}
	// The store is unavailable until all three have its messages, so it grows only to nodes that it can reach.
	joining := slices.DeleteFunc(f.waiting(), func(p keeperapi.Peer) bool { return !slices.Contains(f.store().Joining, p.ID) })
	if len(joining) >= 2 && f.Offer.Inbox > 1 {
		return Step{Action: Grow, Joining: joining}
	}
	return Step{}
}

// waiting returns the reachable nodes that have an address for a replica, if this node has a single store.
func (f *Facts) waiting() []keeperapi.Peer {
	if f.Peers == nil || f.Role.Copies != 1 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(f.Peers.List), func(p keeperapi.Peer) bool { return p.Copies == "" || !slices.Contains(f.Reached, p.ID) })
}

func (f *Facts) whileClosed(role storeplan.Role) Step {
	store := f.store()
	own, recorded := store.On(f.Node)
	if f.isReplaced() {
		if step := f.retire(role); step.Action != Wait {
			return step
		}
	}
	switch {
	case role.Start != "":
		return Step{Action: StartEmpty, Role: role, Rebuilds: f.Damaged && own.Filling > 0}
	case role.Shrink:
		return Step{Action: Shrink}
	case role.Copies == 1 && f.Met, role.Copies > 1 && f.Met && f.Quorum:
		return Step{Action: Open, Role: role}
	case recorded && store.Copies == 1 && storeplan.StateOf(own, f.Offer) == storeplan.Outdated && f.Label.Unchecked != 0 && f.Inspection == NotInspected:
		return Step{Action: Inspect, Since: f.Label.Unchecked} // for StoreOffer.Unchecked
	}
	return Step{}
}

// isReplaced reports whether the directory has served as a store of its own, and the fleet now has another. A replica
// that was replaced within its generation has never had a majority without the others, nor has a growing store.
func (f *Facts) isReplaced() bool {
	store := f.store()
	current := slices.ContainsFunc(store.Replicas, func(r keeperapi.Replica) bool {
		return r.Dir == f.Label.Dir || r.Dir == "" && r.Node == f.Node
	})
	if store.Copies == 0 || current || f.Label.Dir == "" || f.Label.Retired || f.Offer.Data == keeperapi.DataNone {
		return false
	}
	_, former := f.former()
	return former || f.Offer.Data == keeperapi.DataSingle
}

// former returns what the keepers knew of the directory when they last replaced it.
func (f *Facts) former() (latest keeperapi.Replica, found bool) {
	for _, r := range f.store().Former {
		if r.Dir == f.Label.Dir && r.Generation >= latest.Generation {
			latest, found = r, true
		}
	}
	return latest, found
}

// retire reports a loss if a replaced directory may have confirmed a message of which the keepers knew nothing when
// they replaced it. Clients may have had the gap of that replacement before the message.
func (f *Facts) retire(role storeplan.Role) Step {
	former, found := f.former()
	since := f.Label.unknownSince()
	loss := fmt.Sprintf("%s-%d-%d", f.Label.Dir, f.Label.Writes, since) // the same after a crash
	lost := found && f.Label.Writes > former.Writes
	switch {
	case f.record().HasLoss(loss):
		lost = false
	case f.Offer.Loss == loss:
		return Step{}
	case lost || since == 0:
	case f.Offer.Data == keeperapi.DataReplica || role.Start != "": // one cannot be read alone, and the other must not wait
		lost = true
	case f.Inspection == NotInspected:
		return Step{Action: Inspect, Since: since}
	default:
		lost = f.Inspection == Written
	}
	if lost {
		return Step{Action: Report, Loss: loss}
	}
	label := f.Label
	label.Retired = true
	return Step{Action: Relabel, Label: label}
}
