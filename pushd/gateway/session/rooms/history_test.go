package rooms

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/pushfleet/pushfleet/pushd/store"
)

func TestHistoryLeavesReadersForDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Int32
		answer := make(chan struct{})
		look := Limited(func(context.Context, store.Ask) (*store.Batch, error) {
			started.Add(1)
			<-answer
			return nil, nil
		})
		for range 10 {
			go look(t.Context(), store.Ask{})
		}
		synctest.Wait()
		if started.Load() != readsPerNode {
			t.Errorf("%d reads at once", started.Load())
		}
		close(answer)
		synctest.Wait()
		if started.Load() != 10 {
			t.Errorf("%d of 10 reads were made", started.Load())
		}
	})
}
