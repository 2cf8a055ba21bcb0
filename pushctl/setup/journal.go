package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

const journalFormat = 1

// journal records what init, join, a restore and a recovery have begun and finished on a host, so that each of them
// can be interrupted and repeated.
type journal struct {
	Format int `json:"format"`
	// Attempt identifies the init, or the join token, for which the host's keys were made.
	Attempt  string       `json:"attempt,omitempty"`
	Init     *pendingInit `json:"init,omitempty"`    // until init has printed its result
	Restore  *restoration `json:"restore,omitempty"` // stays, so that a backup is restored only once
	Recovery *recovery    `json:"recovery,omitempty"`
}

// step names a part of a restore or recovery. A step can be repeated until the journal has it.
type step string

const (
	stepDetach  step = "detach"  // the programs start without the lost hosts
	stepKeepers step = "keepers" // the keepers have the backup's state
	stepUpload  step = "upload"  // the store was ready; an interrupted upload leaves it paused
	stepStore   step = "store"   // the store has the messages
	stepServe   step = "serve"   // the node may become ready
)

// of returns the step for a shard; "" is the main shard.
func (s step) of(shard string) step {
	if shard == "" {
		return s
	}
	return s + ":" + step(shard)
}

// steps are the finished steps of a restore or recovery.
type steps []step

func (s steps) has(name step) bool { return slices.Contains(s, name) }

// once runs a step unless it is done, and records it. done must belong to h.journal.
func (h *host) once(done *steps, name step, run func() error) error {
	if done.has(name) {
		return nil
	}
	if err := run(); err != nil {
		return err
	}
	return h.record(done, name)
}

func (h *host) record(done *steps, name step) error {
	if done.has(name) {
		return nil
	}
	*done = append(*done, name)
	return h.saveJournal()
}

// restoring reports whether a restore has begun, and has not finished.
func (j *journal) restoring() bool { return j.Restore != nil && !j.Restore.Done.has(stepServe) }

// journalFile is in a directory that the services cannot write to.
func (h *host) journalFile() string { return h.path("etc/pushd/setup.json") }

// readJournal writes nothing, because the daily backup has a read-only /etc.
func (h *host) readJournal() error {
	h.journal = journal{}
	if err := readVersioned(h.journalFile(), &h.journal); err != nil {
		return err
	}
	return h.upgradeJournal()
}

// readVersioned decodes a JSON file with the journal's format version. It leaves v as it is if the file is missing.
func readVersioned(file string, v any) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var head struct{ Format int }
	if json.Unmarshal(text, &head) != nil || head.Format != journalFormat || json.Unmarshal(text, v) != nil {
		return fmt.Errorf("%s is damaged or has another format: use the release that wrote it, or move it away if no command is unfinished on this host", file)
	}
	return nil
}

func (h *host) saveJournal() error {
	h.journal.Format = journalFormat
	text, err := json.Marshal(h.journal)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(h.journalFile()), 0o755); err != nil {
		return err
	}
	if err := durable.WriteFile(h.journalFile(), text, 0o600); err != nil {
		return err
	}
	return h.deleteMarkers()
}
