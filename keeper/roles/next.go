package roles

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
)

// Step is what the leader does next. At most one of Promote, Members, Record and Remove is set.
type Step struct {
	Promote string            // the host that gets a keeper
	Members []string          // if not nil, the new list of the members without a keeper
	Record  *keeperapi.Stores // in which a replica has moved
	Remove  string            // the leaving host that can go now

	Pending []string          // what the fleet is busy with, including the first three steps
	Blocked map[string]string // why leaving hosts cannot go on without an operator
}

func wait(what string) Step { return Step{Pending: []string{what}} }

// Next returns the step that brings a fleet closer to the result of Assign. One replica moves at a time, so removals
// take turns. A removal that is blocked lets the later ones pass, because one of them may remove the obstacle.
func Next(f *Fleet) Step {
	if f.Partial {
		return wait("the keepers have not heard from all nodes yet")
	}
	a := Assign(f)
	for _, name := range a.Keepers {
		if !f.Keepers[name] && !f.isSilent(name) {
			return Step{Promote: name, Pending: []string{name + " is taking over a keeper"}}
		}
	}
	members := slices.DeleteFunc(append([]string{}, a.Replicas...), func(name string) bool { return f.Keepers[name] })
	for name, state := range f.States {
		if !f.Keepers[name] && slices.Contains(members, name) != (state == keeperapi.HostMember) {
			return Step{Members: members, Pending: []string{"the keepers are recording the members"}}
		}
	}
	for _, name := range slices.Concat(a.Keepers, a.Replicas, f.Leaving) {
		if f.isSilent(name) {
			return wait("the keepers are waiting to hear from " + name)
		}
	}
	for _, name := range a.Keepers {
		if f.runs(name) && !f.votes(name) {
			return wait(name + " is starting its keeper")
		}
	}
	if pending := storeplan.Pending(f.Record, &f.Fleet); len(pending) > 0 {
		return Step{Pending: pending}
	}
	return f.vacate(a)
}

// vacate takes the next role away from a leaving host or a spare.
func (f *Fleet) vacate(a Assignment) Step {
	blocked := map[string]string{}
	for _, name := range f.Leaving {
		if step := f.handOver(name); step.Pending != nil {
			return step
		}
		switch no := f.checkDeparture(a, name); {
		case no == nil && f.Staying[name]:
		case no == nil:
			return Step{Remove: name}
		case no.Code == keeperapi.CodeBusy:
			return wait("the keepers are checking each other")
		default:
			blocked[name] = no.Message
		}
	}
	holders := f.Record.Nodes()
	for _, name := range slices.Sorted(maps.Keys(holders)) {
		if f.States[name] != keeperapi.HostSpare || f.Record.Of(holders[name]).Emptied { // a move would interrupt a restore
			continue
		}
		if step := f.handOver(name); step.Pending != nil {
			return step
		}
	}
	return Step{Blocked: blocked}
}

func (f *Fleet) handOver(name string) Step {
	next, pending := storeplan.HandOver(f.Record, &f.Fleet, name)
	if next == f.Record {
		return Step{}
	}
	before := f.Record.Nodes()
	for successor := range next.Nodes() {
		if _, held := before[successor]; !held && f.Resting[successor] { // the store would lack a replica meanwhile
			return wait(successor + " gave up a replica, and can take one again five minutes after that")
		}
	}
	return Step{Record: next, Pending: pending}
}

// checkDeparture returns why a leaving host must not be removed yet, or nil.
func (f *Fleet) checkDeparture(a Assignment, name string) *keeperapi.Error {
	for _, other := range a.Keepers {
		if f.Keepers[name] && f.runs(name) && !f.runs(other) { // it may be the successor
			return refuse(keeperapi.CodePreflight, "%s is down, so %s must stay: start %[1]s, or run pushctl nodes remove %[1]s", other, name)
		}
	}
	_, no := StoreRemoval(f, name)
	return cmp.Or(CheckMajority(f.Raft, name), no)
}

// Connected reports whether a node has a session with the leader.
func (f *Fleet) Connected(name string) bool { return f.runs(name) && !f.isSilent(name) }

func (f *Fleet) isSilent(name string) bool {
	n, _ := f.node(name)
	return n.Silent
}

func (f *Fleet) votes(name string) bool {
	return slices.ContainsFunc(f.Raft, func(m keeperapi.Member) bool { return m.ID == name && m.Voter })
}

func refuse(code keeperapi.Code, format string, args ...any) *keeperapi.Error {
	return &keeperapi.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// CheckMajority refuses a removal after which the keepers could not commit.
func CheckMajority(members []keeperapi.Member, gone string) *keeperapi.Error {
	if !slices.ContainsFunc(members, func(m keeperapi.Member) bool { return m.ID == gone }) {
		return nil
	}
	voters, running := 0, 0
	var behind []string
	for _, m := range members {
		if !m.Voter || m.ID == gone {
			continue
		}
		if !m.Known && !m.Leader {
			return refuse(keeperapi.CodeBusy, "the leader has not checked the health of the keeper %s yet; try again", m.ID)
		}
		if voters++; m.OK || m.Leader {
			running++
		} else if m.Reason == keeperapi.MemberBehind {
			behind = append(behind, m.ID)
		}
	}
	switch {
	case 2*running > voters:
		return nil
	case 2*(running+len(behind)) > voters: // one slow write to its disk is enough for that
		return refuse(keeperapi.CodeBusy, "without %s, the majority needs the keeper %s, which is still catching up; try again", gone, behind[0])
	}
	return refuse(keeperapi.CodeRange, "without %s, %d of %d keepers would be running, which is not a majority: start or remove the others first, or join another host", gone, running, voters)
}
