package filestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
)

// Delete deletes records of a stream without replicas, and syncs once. A server with the option SyncAlways would sync
// after each deletion. The stream must have no consumer that needs acknowledgements. A missing record is no error.
func Delete(s *server.Server, name string, positions []uint64) (err error) {
	if err := checkVersion(server.VERSION); err != nil {
		return err
	}
	defer recoverTo(&err)
	stream, open := openStreams(s)[name]
	if !open {
		return fmt.Errorf("the stream %s is not open", name)
	}
	store := fileStoreOf(stream)
	var written []string // a deletion appends a record to the newest block
	// Every write holds this lock, so none is confirmed without its sync. The server commits an atomic batch in this way.
	withLock(field(stream, "isolateMu").Addr().Interface().(*sync.RWMutex), func() {
		written = append(written, newestBlock(store))
		defer suspendSyncs(store)()
		err = remove(store.Addr().Interface().(server.StreamStore), positions)
		written = append(written, newestBlock(store))
	})
	for _, path := range slices.Compact(written) {
		err = errors.Join(err, syncFile(path))
	}
	return err
}

// suspendSyncs stops the sync after each appended record. The server still syncs a block that it rewrites.
func suspendSyncs(store reflect.Value) (resume func()) {
	always := field(store, "syncAlways").Addr().Interface().(*atomic.Bool)
	onFlush := field(store, "syncOnFlush").Addr().Interface().(*atomic.Bool)
	if !always.Load() {
		return func() {}
	}
	withLock(mutexOf(store), func() {
		onFlush.Store(true)
		always.Store(false)
	})
	return func() {
		withLock(mutexOf(store), func() {
			always.Store(true)
			onFlush.Store(false)
		})
	}
}

func remove(store server.StreamStore, positions []uint64) error {
	for _, seq := range positions {
		_, err := store.RemoveMsg(seq)
		if err != nil && !errors.Is(err, server.ErrStoreMsgNotFound) && !errors.Is(err, server.ErrStoreEOF) {
			return err
		}
	}
	return nil
}

// newestBlock returns the path of the block to which the server appends.
func newestBlock(store reflect.Value) (path string) {
	withLock(mutexOf(store).RLocker(), func() { path = field(field(store, "lmb").Elem(), "mfn").String() })
	return path
}

func syncFile(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // the block has lost its last record
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
