package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// emptyStreamMax is the most bytes that the blocks of a stream have before its first message.
const emptyStreamMax = 64

// checkMetadata returns the checkpoints, and adds the streams whose checkpoint or configuration is damaged.
func (in *Integrity) checkMetadata(dir string, found map[string]error) map[string]checkpoint {
	format := in.store.Format
	saved, err := readCheckpoints(dir)
	if err != nil {
		for _, config := range format.StreamConfigs(dir) {
			found[config.Name] = fmt.Errorf("%s is unreadable, so the stream %s may have lost records: %w", checkpointFile, config.Name, err)
		}
	}
	check := func(stream string) {
		if format.ConfigDamaged(dir, stream) {
			found[stream] = fmt.Errorf("the stream %s was deleted, or its configuration is damaged", stream)
		}
	}
	for stream := range saved {
		check(stream)
	}
	folders, _ := os.ReadDir(format.StreamsDir(dir)) // there are none before the first start
	for _, folder := range folders {
		blocks, err := format.BlockSizes(dir, folder.Name())
		if err == nil && totalSize(blocks) > emptyStreamMax { // otherwise a crash may have interrupted its creation
			check(folder.Name())
		}
	}
	return saved
}

func readCheckpoints(dir string) (saved map[string]checkpoint, err error) {
	text, err := os.ReadFile(filepath.Join(dir, checkpointFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	return saved, err
}

// salvage lets the server open what is left of the damaged streams.
func (in *Integrity) salvage(dir string, saved map[string]checkpoint, found map[string]error) (err error) {
	format := in.store.Format
	for stream := range found {
		config := saved[stream].Config
		if config != "" && format.ConfigDamaged(dir, stream) {
			err = errors.Join(err, format.RestoreConfig(dir, stream, []byte(config)))
		}
		err = errors.Join(err, format.Salvage(dir, stream))
	}
	return err
}
