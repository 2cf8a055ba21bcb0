// Package filestore limits the memory that the NATS server spends on the blocks of a large stream, and the syncs that it
// spends on writes and deletions.
//
// The server keeps the index of each block that it has read for two minutes. It reads every block after a crash, and
// while the read copy is built, so a full store would need 750 MB. Its file store has a setting for that time, but the
// server does not expose it. This package therefore uses private functions and fields of the server.
// TestServerVersion in pushd/store/natsformat lists what to check before the server is updated.
package filestore

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// cacheTime is how long a block's contents and index stay in memory after their last use.
const cacheTime = time.Second

// checkedVersion is the release of nats-server whose private code this package was checked against. The linker does not
// check the signatures of linked functions, so a call into another release could damage the store.
const checkedVersion = "2.15.3"

func checkVersion(version string) error {
	if version != checkedVersion {
		return fmt.Errorf("pushd was built with nats-server %s, but its access to the file store needs %s", version, checkedVersion)
	}
	return nil
}

type keyGenerator func(context []byte) ([]byte, error)

//go:linkname openFileStore github.com/nats-io/nats-server/v2/server.newFileStoreWithCreatedAndMode
func openFileStore(files server.FileStoreConfig, stream server.StreamConfig, created time.Time, key, oldKey keyGenerator, recovering bool) (unsafe.Pointer, error)

//go:linkname stopFileStore github.com/nats-io/nats-server/v2/server.(*fileStore).Stop
func stopFileStore(store unsafe.Pointer) error

// Index opens and closes the stream in a folder, as a server with the option SyncAlways would. That rebuilds an
// outdated index, so that the next server need not. No server may have the stream open.
func Index(folder string, syncAlways bool) error {
	if err := checkVersion(server.VERSION); err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(folder, server.JetStreamMetaFile))
	if err != nil {
		return err
	}
	var stream server.FileStreamInfo
	if err := json.Unmarshal(text, &stream); err != nil {
		return fmt.Errorf("%s: %w", folder, err)
	}
	replicated := stream.Replicas > 1
	store, err := openFileStore(server.FileStoreConfig{
		StoreDir: folder, BlockSize: server.FileStoreMaxBlkSize, CacheExpire: cacheTime, SubjectStateExpire: cacheTime,
		SyncAlways: syncAlways, SyncOnFlush: syncAlways && replicated, AsyncFlush: !syncAlways && replicated, Compression: stream.Compression,
	}, stream.StreamConfig, stream.Created, nil, nil, true)
	if err != nil {
		return fmt.Errorf("%s: %w", folder, err)
	}
	return stopFileStore(store)
}
