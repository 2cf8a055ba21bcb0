package inbox

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/storetest"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T, events store.Events, limit int) store.Store {
		return openWith(t, newStore(t), func(c *Config) { c.Events = events }, "inbox.messages_max", fmt.Sprint(limit)).Inbox
	})
}
