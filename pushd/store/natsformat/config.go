package natsformat

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// StreamConfigs returns the readable stream configurations on disk. It needs no running server.
func (f Format) StreamConfigs(root string) (configs []jetstream.StreamConfig) {
	streams, _ := os.ReadDir(f.StreamsDir(root)) // there are none before the first start
	for _, stream := range streams {
		var config jetstream.StreamConfig
		text, err := os.ReadFile(filepath.Join(f.StreamsDir(root), stream.Name(), configFile))
		if err == nil && json.Unmarshal(text, &config) == nil {
			configs = append(configs, config)
		}
	}
	return configs
}

// MakeStandalone converts a stopped replica for a server without a cluster. It can be repeated.
func (f Format) MakeStandalone(root string) error {
	streams, err := os.ReadDir(f.StreamsDir(root))
	for _, stream := range streams {
		err = errors.Join(err, setOneReplica(filepath.Join(f.StreamsDir(root), stream.Name())))
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(systemDir(root))
}

// setOneReplica changes the configuration in a stream's directory, and removes its consumers.
func setOneReplica(dir string) error {
	var config map[string]json.RawMessage
	text, err := os.ReadFile(filepath.Join(dir, configFile))
	if err = errors.Join(err, json.Unmarshal(text, &config)); err != nil {
		return err
	}
	if config["num_replicas"] == nil {
		return fmt.Errorf("%s: %w", filepath.Join(dir, configFile), errUnrecognized)
	}
	config["num_replicas"] = json.RawMessage("1")
	text, _ = json.Marshal(config) // it was JSON before
	return errors.Join(writeConfig(dir, text), os.RemoveAll(filepath.Join(dir, consumersDir)))
}

// ConfigDamaged reports whether the server would ignore a closed stream, because its configuration is missing or
// fails its checksum.
func (f Format) ConfigDamaged(root, stream string) bool {
	dir := filepath.Join(f.StreamsDir(root), stream)
	text, textErr := os.ReadFile(filepath.Join(dir, configFile))
	sum, sumErr := os.ReadFile(filepath.Join(dir, configSumFile))
	return textErr != nil || sumErr != nil || !bytes.Equal(sum, configSum(dir, text))
}

// RestoreConfig gives a closed or deleted stream its configuration, which is a server.FileStreamInfo in JSON.
func (f Format) RestoreConfig(root, stream string, text []byte) error {
	dir := filepath.Join(f.StreamsDir(root), stream)
	if err := os.MkdirAll(filepath.Join(dir, blocksDir), 0o700); err != nil {
		return err
	}
	return writeConfig(dir, text)
}

// writeConfig writes the checksum first. After a crash, the caller then finds the old configuration, and repeats its change.
func writeConfig(dir string, text []byte) error {
	if err := durable.WriteFile(filepath.Join(dir, configSumFile), configSum(dir, text), 0o600); err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, configFile), text, 0o600)
}

func configSum(dir string, text []byte) []byte {
	h := newHash(filepath.Base(dir))
	h.Write(text)
	return hex.AppendEncode(nil, h.Sum(nil))
}
