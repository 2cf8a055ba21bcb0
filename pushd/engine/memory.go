package engine

import (
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/pushfleet/pushfleet/pushd/engine/filestore"
)

// limitCachesEvery is how long a new block may keep the server's own cache times.
const limitCachesEvery = 10 * time.Second

// index rebuilds the outdated indexes of closed streams. The server would need far more memory for that.
// With onlyMissing, it trusts the indexes that exist.
func (e *Engine) index(dir string, onlyMissing bool) {
	s := e.cfg.Store
	s.beginPhase("indexing")
	for _, config := range s.Format.StreamConfigs(dir) {
		if s.Format.ConfigDamaged(dir, config.Name) || onlyMissing && s.Format.HasIndex(dir, config.Name) {
			continue
		}
		if err := filestore.Index(filepath.Join(s.Format.StreamsDir(dir), config.Name), s.Sync == 0); err != nil {
			e.cfg.Log.Warn("cannot index a stream before the store opens: check the disk", "err", err)
		}
	}
}

// limitCaches applies the process's memory limit to the caches of the streams.
func limitCaches(s *server.Server) error {
	return filestore.LimitCaches(s, uint64(debug.SetMemoryLimit(-1)))
}

// keepCachesLimited follows the size of the streams and the memory limit until the engine ends.
func (e *Engine) keepCachesLimited() {
	for {
		if err := limitCaches(e.server); err != nil {
			e.cfg.Log.Warn("a large store may exceed gc.memory_limit", "err", err)
			return
		}
		select {
		case <-e.ended:
			return
		case <-time.After(limitCachesEvery):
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
