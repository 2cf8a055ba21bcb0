package filestore

import (
	"fmt"
	"reflect"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
)

// BeforeReplay is the notice that a replica logs when it has opened its streams, and has not begun to replay their Raft
// logs. After a crash, it then cuts each stream back to its last snapshot, and reads all blocks for that.
const BeforeReplay = "Starting JetStream cluster"

// indexBytes is the size of a block's index per message, if each message has another subject.
const indexBytes = 70

// LimitCaches shortens the cache times of each open stream whose blocks would exceed a memory limit, or whose block
// indexes a quarter of it. It restores them for the others. A stream's newest block keeps its times, because every
// write needs it. Call LimitCaches when the server logs BeforeReplay, and then regularly.
func LimitCaches(s *server.Server, limit uint64) (err error) {
	if err := checkVersion(server.VERSION); err != nil {
		return err
	}
	defer recoverTo(&err)
	for _, store := range fileStores(s) {
		var state server.StreamState
		store.Addr().Interface().(server.StreamStore).FastState(&state)
		config, blocks := blocksOf(store)
		if state.Bytes > limit || state.Msgs*indexBytes > limit/4 {
			config.CacheExpire, config.SubjectStateExpire = cacheTime, cacheTime
		}
		for _, block := range blocks[:max(0, len(blocks)-1)] {
			withLock(mutexOf(block), func() {
				field(block, "cexp").Set(reflect.ValueOf(config.CacheExpire))
				field(block, "fexp").Set(reflect.ValueOf(config.SubjectStateExpire))
			})
		}
	}
	return nil
}

// fileStores returns the fileStore of each open stream that is on disk.
func fileStores(s *server.Server) (stores []reflect.Value) {
	for _, stream := range openStreams(s) {
		if store := fileStoreOf(stream); store.IsValid() {
			stores = append(stores, store)
		}
	}
	return stores
}

// openStreams returns the streams by name.
func openStreams(s *server.Server) map[string]reflect.Value {
	account := reflect.ValueOf(s.GlobalAccount()).Elem()
	var owner reflect.Value
	withLock(mutexOf(account).RLocker(), func() { owner = field(account, "js").Elem() })
	if !owner.IsValid() { // JetStream is off
		return nil
	}
	streams := map[string]reflect.Value{}
	withLock(mutexOf(owner).RLocker(), func() {
		for name, stream := range field(owner, "streams").Seq2() {
			streams[name.String()] = stream.Elem()
		}
	})
	return streams
}

// fileStoreOf returns the zero Value unless the stream is on disk.
func fileStoreOf(stream reflect.Value) (files reflect.Value) {
	withLock(mutexOf(stream).RLocker(), func() {
		store, ok := field(stream, "store").Interface().(server.StreamStore)
		if ok && store.Type() == server.FileStorage {
			files = reflect.ValueOf(store).Elem()
		}
	})
	return files
}

// blocksOf returns the settings and the msgBlocks of a fileStore.
func blocksOf(store reflect.Value) (config server.FileStoreConfig, blocks []reflect.Value) {
	withLock(mutexOf(store).RLocker(), func() {
		config, blocks = field(store, "fcfg").Interface().(server.FileStoreConfig), pointedTo(field(store, "blks"))
	})
	return config, blocks
}

// pointedTo returns the structs of a slice of pointers.
func pointedTo(pointers reflect.Value) (structs []reflect.Value) {
	for _, pointer := range pointers.Seq2() {
		structs = append(structs, pointer.Elem())
	}
	return structs
}

// field returns a private field of a struct as a value that can be read and set.
func field(owner reflect.Value, name string) reflect.Value {
	f := owner.FieldByName(name)
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

func mutexOf(owner reflect.Value) *sync.RWMutex {
	return field(owner, "mu").Addr().Interface().(*sync.RWMutex)
}

// recoverTo must be deferred. Package reflect panics if a field is missing or has another type.
func recoverTo(err *error) {
	if failure := recover(); failure != nil {
		*err = fmt.Errorf("cannot reach the server's file stores: %v", failure)
	}
}

// withLock calls use while it holds a lock, which it also releases after a panic.
func withLock(lock sync.Locker, use func()) {
	lock.Lock()
	defer lock.Unlock()
	use()
}
