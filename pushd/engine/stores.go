package engine

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// fileCreated has the result of Store.Created.
const fileCreated = "created"

// Created returns when the store in Dir was first configured, in ms since 1970, and records the
// present time for a new one. It returns 0 for a store of a release that did not record the time.
func (s *Store) Created() (int64, error) {
	file := filepath.Join(s.Dir, fileCreated)
	if !s.New() {
		text, _ := os.ReadFile(file)
		ms, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		return ms, nil
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return 0, err
	}
	ms := time.Now().UnixMilli()
	return ms, durable.WriteFile(file, []byte(strconv.FormatInt(ms, 10)+"\n"), 0o600)
}

// FleetStore returns the nodes of all that hold the store of the shard from which they are seen: three
// replicas if there are three, otherwise the oldest of the nodes that keep messages alone, otherwise
// the replicas that are running.
func FleetStore(all []keeperapi.Peer) []keeperapi.Peer {
	replicas := slices.DeleteFunc(slices.Clone(all), func(p keeperapi.Peer) bool { return p.Copies == "" })
	single := slices.DeleteFunc(slices.Clone(all), func(p keeperapi.Peer) bool { return p.Inbox != 1 })
	if len(replicas) >= copies || len(single) == 0 {
		return replicas
	}
	return []keeperapi.Peer{slices.MinFunc(single, func(a, b keeperapi.Peer) int {
		return cmp.Or(cmp.Compare(a.StoreCreated, b.StoreCreated), cmp.Compare(a.ID, b.ID))
	})}
}
