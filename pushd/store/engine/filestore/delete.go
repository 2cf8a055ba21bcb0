package filestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
)

// Delete deletes records of a stream without replicas, and syncs once. A server with the option SyncAlways would sync
// after each deletion. The stream must have no consumer that needs acknowledgements. A missing record is no error.
func Delete(s *server.Server, name string, positions []uint64) (err error) {
	defer recoverTo(&err)
	stream, store, err := openStream(s, name)
	if err != nil {
		return err
	}
	var sync func() error
	// Every write holds this lock, so none is confirmed without its sync. The server commits an atomic batch in this way.
	withLock(isolationOf(stream), func() {
		sync = unsynced(store, func() { err = remove(store.Addr().Interface().(server.StreamStore), positions) })
	})
	return errors.Join(err, sync())
}

// SyncOnce calls write, and then syncs what was appended to a stream without replicas meanwhile. The server confirms
// those records before they are synced, so the caller must hold all confirmations back, and must be the stream's only
// writer. If the stream is not open, SyncOnce only calls write.
func SyncOnce(s *server.Server, name string, write func()) (err error) {
	defer recoverTo(&err)
	_, store, err := openStream(s, name)
	if err != nil {
		write()
		return nil
	}
	return unsynced(store, write)()
}

func openStream(s *server.Server, name string) (stream, store reflect.Value, err error) {
	if err := checkVersion(server.VERSION); err != nil {
		return stream, store, err
	}
	stream, open := openStreams(s)[name]
	if !open {
		return stream, store, fmt.Errorf("the stream %s is not open", name)
	}
	return stream, fileStoreOf(stream), nil
}

func isolationOf(stream reflect.Value) *sync.RWMutex {
	return field(stream, "isolateMu").Addr().Interface().(*sync.RWMutex)
}

// unsynced calls change without a sync after each record, and returns the function that syncs those records.
func unsynced(store reflect.Value, change func()) (sync func() error) {
	dir, first := newestBlock(store)
	defer suspendSyncs(store)()
	change()
	return func() (err error) {
		_, last := newestBlock(store)
		for index := first; index <= last; index++ {
			err = errors.Join(err, syncFile(filepath.Join(dir, fmt.Sprint(index, ".blk"))))
		}
		if last > first {
			err = errors.Join(err, syncFile(dir))
		}
		return err
	}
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

// newestBlock returns the directory and the number of the block to which the server appends.
func newestBlock(store reflect.Value) (dir string, index uint64) {
	var path string
	withLock(mutexOf(store).RLocker(), func() { path = field(field(store, "lmb").Elem(), "mfn").String() })
	dir, name := filepath.Split(path)
	index, err := strconv.ParseUint(strings.TrimSuffix(name, ".blk"), 10, 64)
	if err != nil {
		panic(err) // see recoverTo
	}
	return dir, index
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
