package natsformat

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// stoppedFile, in root, has the size of each block of a stopped replica, by stream. A truncated or deleted block fails no
// checksum. A running replica has no such file, because a crash may shorten its blocks; the Raft log then has the rest.
const stoppedFile = "stopped.v1.json"

// RecordStop syncs the blocks of a closed replica, and records their sizes for FindMissing.
func (f Format) RecordStop(root string) error {
	sizes := map[string]map[string]int64{}
	for _, config := range f.StreamConfigs(root) {
		blocks, err := f.BlockSizes(root, config.Name)
		for _, path := range blockPaths(filepath.Join(f.StreamsDir(root), config.Name)) {
			err = errors.Join(err, syncFile(path))
		}
		if err != nil {
			return err
		}
		sizes[config.Name] = blocks
	}
	text, _ := json.Marshal(sizes) // only numbers and strings
	return durable.WriteFile(filepath.Join(root, stoppedFile), text, 0o600)
}

func syncFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}

// FindMissing describes the streams whose blocks have become shorter since RecordStop, by stream name. A stream that is
// gone altogether is no finding, because the server fetches it again. ForgetStop must follow before the server starts.
func (f Format) FindMissing(root string) map[string]error {
	path := filepath.Join(root, stoppedFile)
	info, err := os.Stat(path)
	if err != nil || ranAfter(root, info.ModTime()) { // an earlier release leaves the file in place
		return nil
	}
	var sizes map[string]map[string]int64
	text, _ := os.ReadFile(path)
	_ = json.Unmarshal(text, &sizes) // an unreadable file shows no damage of the streams
	found := map[string]error{}
	for _, config := range f.StreamConfigs(root) {
		blocks, err := f.BlockSizes(root, config.Name)
		for name, size := range sizes[config.Name] {
			if err == nil && blocks[name] < size {
				found[config.Name] = fmt.Errorf("a block of the stream %s was truncated or deleted", config.Name)
			}
		}
	}
	return found
}

// ForgetStop deletes the record of RecordStop.
func (Format) ForgetStop(root string) error { return os.RemoveAll(filepath.Join(root, stoppedFile)) }

// ranAfter reports whether a server has written its Raft state after a time. Folders do not count, because a server
// that has shut down may still be deleting the old blocks of a Raft log.
func ranAfter(root string, t time.Time) (ran bool) {
	_ = filepath.WalkDir(systemDir(root), func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		ran = ran || err == nil && info.ModTime().After(t)
		return nil
	})
	return ran
}
