package manager

import "context"

// Release has another replica lead the store, so that no write is lost when this node stops or
// is upgraded.
func (r *Manager) Release(ctx context.Context) {
	replica := r.c.Directory.Replica()
	if replica == nil || !replica.CanStepDown() {
		return
	}
	if b := r.now.Load(); b != nil {
		b.Writer.PauseWrites(ctx, func(ctx context.Context) {
			if err := replica.StepDown(ctx); err != nil {
				r.c.Log.Warn("cannot transfer the store's leadership; stored messages may be refused until a new leader is elected", "err", err)
			}
		})
	}
}
