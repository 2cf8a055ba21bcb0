package broker

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

const (
	// budgetPerCore is about the publishes that a fleet completes in 300 ms.
	budgetPerCore = 10 << 20
	// budgetMax leaves receipts for other applications, and is less than the default of inbox.writes_max.
	budgetMax = receipt.OpenMax * 3 / 4 * overload.RequestBytes
	// routingCost is the cost of an ordinary message to one target, without its data.
	routingCost = 256
	// memberCost is the cost of a delivery to one member of a group, without its data.
	memberCost = 128
	// membersMax is the most members that count. After so many, a fan-out gives way to the loop's other work.
	membersMax = 64
	// remoteMany is the number of members on other nodes from which a message is mainly their work.
	remoteMany = 16
	// copyShare is the ratio of the cost of reading a message's data to that of writing it to one more member.
	copyShare = 16

	// dataMin is the least memory for the data of an application's large calls.
	dataMin = 16 << 20

	// settleMax only guards against an outcome that never comes. The store and the links have their own timeouts.
	settleMax = time.Minute
)

// budgets are those of one application, so that a busy application does not cause refusals for a quiet one.
// Each kind of work has its own, so that it does not wait behind a failed store or a long list of users.
type budgets struct {
	ordinary *overload.Budget
	remote   *overload.Budget // an ordinary message to many members on other nodes, whose lack of CPU time is not known here
	stored   *overload.Budget // a small stored message whose publisher awaits the outcome
	bulk     *overload.Budget // all other stored messages

	data atomic.Int64 // bytes that the large calls hold, whether they wait or are in progress
}

func (p *Broker) newBudgets() budgets {
	always := func() bool { return true }
	return budgets{
		ordinary: overload.NewBudget(p.budgetSize, p.lacksCPU),
		remote:   overload.NewBudget(p.budgetSize, always),
		stored:   overload.NewBudget(p.budgetSize, always),
		bulk:     overload.NewBudget(p.budgetSize, always),
	}
}

func (p *Broker) budgetSize() int64 {
	size := p.Knobs.BudgetBytes.Get()
	if size != 0 {
		return size
	}
	return min(budgetMax, int64(budgetPerCore*p.CPU.Cores()))
}

// lacksCPU reports whether the process is busy, or a batch waits for a slot of publish.concurrency. Otherwise ordinary
// messages are in progress because of a slow or failed receiver, which must not hold up those to other receivers.
func (p *Broker) lacksCPU() bool { return len(p.entrance) > 0 || p.CPU.Busy() }

// budgetsOf returns the budgets for the first target of a message.
func (p *Broker) budgetsOf(m *message.Message) *budgets {
	if !p.Apps.Any() {
		return &p.budgets[0]
	}
	name := cmp.Or(m.User.View(), m.Group.View())
	if len(m.Users) > 0 {
		name = m.Users[0].View()
	} else if len(m.Groups) > 0 {
		name = m.Groups[0].View()
	}
	if a := p.Apps.Of(name); a != nil {
		return &p.budgets[a.ID]
	}
	return &p.budgets[0]
}

func (b *budgets) of(w work, awaited bool) *overload.Budget {
	switch {
	case !w.stores && w.remote:
		return b.remote
	case !w.stores:
		return b.ordinary
	case awaited && !isHeavy(w.cost):
		return b.stored
	}
	return b.bulk
}

// waitingRequests returns the number of calls that wait for a budget.
func (p *Broker) waitingRequests() (n int64) {
	for i := range p.budgets {
		b := &p.budgets[i]
		n += b.ordinary.Waiting() + b.remote.Waiting() + b.stored.Waiting() + b.bulk.Waiting()
	}
	return n
}

// work is the estimated work for some messages.
type work struct {
	cost   int64 // in bytes of a budget
	stores bool  // some messages go to the store
	remote bool  // some messages have remoteMany members on other nodes
}

func (w *work) add(other work) {
	w.cost += other.cost
	w.stores = w.stores || other.stores
	w.remote = w.remote || other.remote
}

// workOf estimates the work for a message. Each stored copy costs as much as a request.
func (p *Broker) workOf(m *message.Message) work {
	targets, size := int64(m.Weight()), int64(len(m.Data))
	if stores(m) {
		return work{cost: targets * (size + overload.RequestBytes), stores: true}
	}
	members, remote := p.membersOf(m)
	return work{cost: targets*(size+routingCost) + members*(size/copyShare+memberCost), remote: remote >= remoteMany}
}

// membersOf returns the number of connections that count for a message to groups or to everybody, and an estimate of
// its connections on other nodes.
func (p *Broker) membersOf(m *message.Message) (counted, remote int64) {
	switch {
	case m.User.Given() || len(m.Users) > 0:
		return 0, 0
	case m.Group.Given():
		return p.membersOfGroup(&m.Group)
	case len(m.Groups) == 0:
		return membersMax, p.reachOf(nil)
	}
	for i := range m.Groups {
		c, r := p.membersOfGroup(&m.Groups[i])
		counted, remote = counted+c, remote+r
	}
	return counted, remote
}

func (p *Broker) membersOfGroup(group *message.Text) (counted, remote int64) {
	local := p.Router.GroupSize(group.View())
	remote = max(0, p.reachOf(group.Val)-local)
	return min(membersMax, local+remote), remote
}

// reachOf returns the connections that the last message to a group, or to everybody for nil, has reached in the fleet.
func (p *Broker) reachOf(group []byte) int64 {
	if p.Fleet == nil || !p.Fleet.Any() {
		return 0
	}
	return p.reach.of(p.Fleet.NameOf(true, group))
}

func isHeavy(cost int64) bool { return cost >= 2*overload.RequestBytes }

// MayStart reports whether a caller may pass a message to Start. If not, the caller must finish its calls and use
// Publish, because it could otherwise wait for the budget that those calls hold. Half of the receipts are reserved
// for callers of Publish.
func (p *Broker) MayStart(m *message.Message) bool {
	return p.hasSpareReceipts() && p.budgetsOf(m).of(p.workOf(m), true).HasRoom()
}

func (p *Broker) hasSpareReceipts() bool { return p.Receipts.Opened() < receipt.OpenMax/2 }

// admit charges the call to a budget. The error is ErrBusy or that of ctx.
func (c *Call) admit(ctx context.Context, all *budgets) error {
	if c.dataBytes >= overload.RequestBytes {
		if all.data.Load() >= max(c.p.Messages.Max()/4, dataMin) {
			return ErrBusy // without a delay, during which the request would keep its memory
		}
		c.data = &all.data
		c.data.Add(c.dataBytes)
	}
	b := all.of(c.work, true)
	var err error
	if c.corked {
		b.Take(c.cost)
	} else {
		err = b.Admit(ctx, c.cost, c.dataBytes)
	}
	switch err {
	case nil:
		c.budget = b
	case overload.ErrRefused:
		return ErrBusy
	}
	return err
}

func (c *Call) freeData() {
	if c.data != nil {
		c.data.Add(-c.dataBytes)
	}
}

// leavesWork reports whether a call ends while the store, the links or the loops still have much work for it. If it
// were refunded then, the budget would keep admitting calls while the backlog grows.
func (c *Call) leavesWork() bool {
	heavy := (isHeavy(c.cost) || c.remote) && c.p.hasSpareReceipts() // a failed node must not use up the receipts
	return c.budget != nil && heavy && c.receipt.Pending() > 0
}

// closeWhenSettled keeps a call in its budget until all its messages have an outcome.
func (c Call) closeWhenSettled() {
	ctx, cancel := context.WithTimeout(context.Background(), settleMax)
	defer cancel()
	_ = c.receipt.Wait(ctx) // no publisher gets the outcomes
	c.close()
}

func (c *Call) close() {
	if c.budget != nil {
		c.budget.Used.Add(-c.cost)
	}
	c.receipt.Close()
}
