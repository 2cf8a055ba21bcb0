// Package natsformat holds what pushd knows about the private files and message texts of nats-server.
// It does only the jobs for which the server has no API. TestServerVersion lists what to check before
// the server is updated.
//
// In this package, root is the server's store directory.
//
// The race detector can flag a harmless reload of the server's options (nats-server issue 8499).
package natsformat

import (
	"crypto/sha256"
	"errors"
	"hash"
	"os"
	"path/filepath"

	"github.com/minio/highwayhash"
)

// Format implements engine.Format for the embedded server.
type Format struct{}

// Names in the folder of a stream or a Raft group.
const (
	configFile    = "meta.inf"
	configSumFile = "meta.sum"
	consumersDir  = "obs"
	blocksDir     = "msgs"
	blockSuffix   = ".blk"
	indexFile     = "index.db" // in blocksDir; lists the subjects, and the server rebuilds it if it is missing
)

var errUnrecognized = errors.New("the file is damaged or has an unknown format, so it was not changed")

// StreamsDir returns the directory that has one folder for each stream, with the stream's name.
func (Format) StreamsDir(root string) string {
	return filepath.Join(root, "jetstream", "$G", "streams")
}

func systemDir(root string) string { return filepath.Join(root, "jetstream", "$SYS") }

func raftDir(root, group string) string { return filepath.Join(systemDir(root), "_js_", group) }

// HasClusterState reports whether the server has saved the members of its cluster. Without them, it starts a new cluster.
func (Format) HasClusterState(root string) bool {
	info, err := os.Stat(filepath.Join(raftDir(root, "_meta_"), "peers.idx"))
	return err == nil && info.Size() > 0
}

// newHash returns the server's checksum function for a key.
func newHash(key string) hash.Hash64 {
	sum := sha256.Sum256([]byte(key))
	h, _ := highwayhash.New64(sum[:]) // fails only for a key of another size
	return h
}
