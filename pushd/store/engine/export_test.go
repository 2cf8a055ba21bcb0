//go:build integration

package engine

import "time"

// Scrub verifies the store at once.
func (e *Engine) Scrub() {
	e.Integrity.verify(e.Integrity.streamsRoot(), func() bool { return true })
}

// Reopen closes the streams and opens them again.
func (e *Engine) Reopen() error { return e.Replica.reopen(func() {}) }

const CheckpointFile = checkpointFile

func (e *Engine) SaveCheckpoint() { e.Integrity.saveCheckpoint() }

// Routes returns the addresses at which the server looks for replicas.
func (e *Engine) Routes() (all []string) {
	e.embedded.reloads.Lock()
	defer e.embedded.reloads.Unlock()
	for _, route := range e.embedded.running.Routes {
		all = append(all, route.Host)
	}
	return all
}

// LeaderSnapshot returns the time of the last snapshot of the cluster's metadata, if this node leads the cluster.
func (e *Engine) LeaderSnapshot() time.Time {
	info, err := e.embedded.report(nil)
	if err != nil || !e.server.Load().JetStreamIsLeader() {
		return time.Time{}
	}
	return info.Meta.Snapshot.LastTime
}

// Members returns the size of the cluster.
func (e *Engine) Members() int {
	info, err := e.embedded.report(nil)
	if err != nil || info.Meta == nil {
		return 0
	}
	return info.Meta.Size
}

func (e *Engine) Damage() error { return e.Integrity.Damage() }

func (e *Engine) StuckInReplacement() bool { return e.Replica.StuckInReplacement() }

// Migrate runs the migrations of a closed store.
func Migrate(s *Store) error { return s.migrate() }

// HasServer reports whether the embedded server has been started.
func (e *Engine) HasServer() bool { return e.server.Load() != nil }
