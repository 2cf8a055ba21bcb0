package node

import "context"

// releaseStore has another replica lead the store, so that no write is lost when this node stops or
// is upgraded.
func (n *Node) releaseStore(ctx context.Context) {
	e := n.Engine()
	if e == nil || !e.CanStepDown() {
		return
	}
	if b := n.inbox.now.Load(); b != nil {
		b.PauseWrites(ctx, func(ctx context.Context) {
			if err := e.StepDown(ctx); err != nil {
				n.log.Warn("stored messages may be refused until the store has elected a leader", "err", err)
			}
		})
	}
}
