package engine

import (
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// roomMin is what has to be free on a disk that was full before streams are written
// there again. They are read anew then, so a little is not enough.
const roomMin = 32 << 20

// watchRoom has the server keep streams again when there is room on a disk that was full,
// until the engine ends. The server by itself writes nothing more until it is restarted.
func (r *Replica) watchRoom(dir string) {
	for full, off := false, false; r.ended.wait(pulse.After(time.Second)); {
		r.reopens.Lock() // closed streams would look like a full disk
		writes := r.server.writes()
		r.reopens.Unlock()
		r.disk.update(func(w *diskWatch) { w.last.Failed = !writes })
		if writes {
			full, off = false, false
			continue
		}
		if !full {
			full = true
			r.log.Error("this node's replica is offline because its disk is full: free 32 MiB, and it resumes automatically", "folder", dir)
		}
		switch { // a server that shuts its streams by itself says so seconds before it has
		case r.server.JetStreamEnabled():
		case r.server.JetStreamConfig() != nil:
			off = false
			continue
		case !off:
			off = true
			continue
		}
		if !hasRoom(dir) {
			continue
		}
		if err := r.reopen(func() { r.server.writeError.Store(false) }); err != nil {
			r.log.Error("cannot open this node's replica of the store; retrying", "err", err)
		} else if r.server.writes() {
			r.log.Info("this node's replica of the store is online again", "folder", dir)
		}
	}
}

// writes tells whether all streams can be written to. The server logs every write error
// that it keeps, so its health report is needed only after such a line. The report copies
// every consumer, and races with the end of a stream restore (nats-server 2.15).
func (n *natsServer) writes() bool {
	if on := n.JetStreamEnabled(); !on || !n.writeError.Load() {
		return on
	}
	return !slices.ContainsFunc(n.Healthz(&server.HealthzOptions{Details: true}).Errors, func(h server.HealthzError) bool {
		return n.store.Format.IsWriteError(h.Error)
	})
}

func hasRoom(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && int64(st.Bavail)*int64(st.Bsize) >= roomMin
}
