package engine

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
)

// migrate brings the closed directory of any release into the current format, so that the rest of the engine knows
// only that. The steps are in the order of their releases. Each runs at every opening, and continues after a crash.
func (s *Store) migrate() error {
	for _, step := range []func() error{s.removeCreated, s.undoPortable} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// removeCreated deletes the file by which releases 0.3.0 and 0.4.0 found the oldest store.
func (s *Store) removeCreated() error { return os.RemoveAll(filepath.Join(s.Dir, "created")) }

// undoPortable migrates a store without replicas that release 0.8.0 has stopped. That release gave the streams the
// configuration of Store.Portable, and kept the configuration in use in the checkpoint.
func (s *Store) undoPortable() (err error) {
	if s.Portable == nil {
		return nil
	}
	dir := filepath.Join(s.Dir, dirAlone)
	saved, _ := readCheckpoints(dir) // the verification reports an unreadable checkpoint
	for _, config := range s.Format.StreamConfigs(dir) {
		var inUse server.FileStreamInfo
		var public jetstream.StreamConfig
		text := []byte(saved[config.Name].Config)
		if json.Unmarshal(text, &inUse) != nil || json.Unmarshal(text, &public) != nil {
			continue
		}
		onDisk := withSettings(inUse, config)
		portable := withSettings(inUse, s.Portable(public))
		if !sameSettings(&inUse, &portable) && sameSettings(&onDisk, &portable) {
			text, _ = json.Marshal(&inUse) // it was JSON before
			err = errors.Join(err, s.Format.RestoreConfig(dir, config.Name, text))
		}
	}
	return err
}

// withSettings returns a stream with the limits and metadata of a configuration.
func withSettings(stream server.FileStreamInfo, c jetstream.StreamConfig) server.FileStreamInfo {
	stream.MaxAge = c.MaxAge
	stream.MaxBytes = c.MaxBytes
	stream.MaxMsgsPer = c.MaxMsgsPerSubject
	stream.Metadata = c.Metadata
	return stream
}

func sameSettings(a, b *server.FileStreamInfo) bool {
	var empty server.StreamState
	return summarize(&a.StreamConfig, &empty).Settings == summarize(&b.StreamConfig, &empty).Settings
}
