package engine

import (
	"encoding/json"
	"errors"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
)

// undoPortable migrates a store without replicas that release 0.8.0 has stopped. That release gave the streams the
// configuration of Store.Portable, and kept the configuration in use in the checkpoint. It must run before a server opens
// the store.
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
