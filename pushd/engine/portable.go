package engine

import (
	"encoding/json"
	"errors"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
)

// A node that stops cannot know which release starts next, and without replicas no other node could adapt the streams
// to an older one. So the files of a stopped store have a portable configuration. The checkpoint keeps the configuration
// that was in use, and the next start puts it back. An older release replaces the checkpoint, which ends that.

// MakePortable applies Store.Portable to a closed store without replicas. It changes no message.
func (s *Store) MakePortable() error {
	return s.eachPortable(func(onDisk, inUse, portable *server.FileStreamInfo) *server.FileStreamInfo {
		if !sameSettings(onDisk, inUse) { // the checkpoint is outdated
			return nil
		}
		return portable
	})
}

// undoPortable must run before a server opens the store.
func (s *Store) undoPortable() error {
	return s.eachPortable(func(onDisk, inUse, portable *server.FileStreamInfo) *server.FileStreamInfo {
		if !sameSettings(onDisk, portable) {
			return nil
		}
		return inUse
	})
}

// eachPortable calls choose for each stream that Store.Portable changes, and writes the result unless it is nil.
func (s *Store) eachPortable(choose func(onDisk, inUse, portable *server.FileStreamInfo) *server.FileStreamInfo) (err error) {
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
		if sameSettings(&inUse, &portable) {
			continue
		}
		if chosen := choose(&onDisk, &inUse, &portable); chosen != nil {
			text, _ = json.Marshal(chosen) // it was JSON before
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
