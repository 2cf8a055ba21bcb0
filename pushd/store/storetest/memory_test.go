package storetest

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
)

func TestMemory(t *testing.T) {
	Run(t, func(_ *testing.T, events store.Events, limit int) store.Store { return NewMemory(events, limit) })
}
