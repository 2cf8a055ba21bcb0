package engine

import (
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/pushfleet/pushfleet/pushd/store/engine/filestore"
)

// limitCachesEvery is how long a new block may keep the server's own cache times.
const limitCachesEvery = 10 * time.Second

// index rebuilds the outdated indexes of closed streams. The server would need far more memory for that.
// With onlyMissing, it trusts the indexes that exist.
func (f files) index(dir string, onlyMissing bool) {
	s := f.store
	s.beginPhase("indexing")
	for _, config := range s.Format.StreamConfigs(dir) {
		if s.Format.ConfigDamaged(dir, config.Name) || onlyMissing && s.Format.HasIndex(dir, config.Name) {
			continue
		}
		if err := filestore.Index(filepath.Join(s.Format.StreamsDir(dir), config.Name), s.Sync == 0); err != nil {
			f.log.Warn("cannot index a stream before the store opens: check the disk", "err", err)
		}
	}
}

// limitCaches applies the process's memory limit to the caches of the streams.
func limitCaches(s *server.Server) error {
	return filestore.LimitCaches(s, uint64(debug.SetMemoryLimit(-1)))
}

// keepCachesLimited follows the size of the streams and the memory limit until the engine ends.
func (r *Replica) keepCachesLimited() {
	for {
		if err := limitCaches(r.server.Server); err != nil {
			r.log.Warn("a large store may exceed gc.memory_limit", "err", err)
			return
		}
		if !r.ended.wait(time.After(limitCachesEvery)) {
			return
		}
	}
}

// replayLogger limits the caches before a replica replays its Raft logs. The server has no other hook for that moment.
type replayLogger struct {
	*logger
	server *server.Server
}

func (l *replayLogger) Noticef(format string, v ...any) {
	if format == filestore.BeforeReplay {
		_ = limitCaches(l.server) // keepCachesLimited reports it
	}
	l.logger.Noticef(format, v...)
}
