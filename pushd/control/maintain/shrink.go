package maintain

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// shrinkMax limits the wait for this node's replica to be complete.
const shrinkMax = 2 * time.Minute

// Shrink prepares this node's shard to continue with this node's replica as the only copy.
func (s *Service) Shrink(ctx context.Context) error {
	replica := s.Replica()
	if !replica.IsClustered() {
		return refuse(http.StatusConflict, "no_replica", "this node does not hold one of the store's three replicas: choose a node that pushctl store lists. With an external NATS, change the replicas in NATS itself"+recoverHint)
	}
	own, err := s.begin(ctx, cmp.Or(s.Shard, keeperapi.MainShard))
	if err != nil {
		return err
	}
	defer s.busy.Unlock()
	if err := own[0].probe(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, shrinkMax)
	defer cancel()
	return storeError(own[0].Maintenance.Shrink(ctx, replica))
}
