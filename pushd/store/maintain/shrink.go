package maintain

import (
	"context"
	"net/http"
	"time"
)

// shrinkMax limits the wait for this node's replica to be complete.
const shrinkMax = 2 * time.Minute

// Shrink prepares the store to continue with this node's replica as the only copy.
func (s *Service) Shrink(ctx context.Context) error {
	replica := s.Engine()
	if replica == nil || !replica.HasReplica() {
		return refuse(http.StatusConflict, "no_replica", "this node holds none of three replicas: choose a node that pushctl store lists. The replicas of an external NATS are changed there")
	}
	b, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer s.busy.Unlock()
	ctx, cancel := context.WithTimeout(ctx, shrinkMax)
	defer cancel()
	return storeError(b.Shrink(ctx, replica))
}
