package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/store/engine/filestore"
)

// The server skips a record whose checksum fails, and tells neither the reader nor its log. So each block that the
// server has read is verified afterwards. If it is damaged, a reader may lack a message, and the loss is recorded even
// if another replica has that message.

// checkReadsEvery is the longest time between a read and the verification of its block.
const checkReadsEvery = time.Second

// reads holds the damaged blocks that the server has read.
type reads struct {
	mu         sync.Mutex
	failed     map[string]failedBlock // by path
	unrecorded map[string]bool        // the streams whose loss is not recorded yet
	waiting    atomic.Bool            // for the end of a slow verification
}

type failedBlock struct{ stream, finding string }

// checkReads verifies the blocks that were read since the last call, and those that have failed before. It returns the
// streams that have a failed block.
func (in *Integrity) checkReads() (streams []string, err error) {
	r := &in.reads
	r.mu.Lock()
	defer r.mu.Unlock()
	loaded, err := filestore.LoadedBlocks(in.server.Server)
	for _, path := range slices.AppendSeq(loaded, maps.Keys(r.failed)) {
		stream, damage := in.store.Format.VerifyBlock(path)
		if damage == nil {
			delete(r.failed, path)
			continue
		}
		if block := (failedBlock{stream, damage.Error()}); r.failed[path] != block {
			r.failed[path], r.unrecorded[stream] = block, true
		}
		streams = append(streams, stream)
	}
	return streams, err
}

// watchReads records the losses that checkReads finds, until the engine ends.
func (in *Integrity) watchReads(dir string) {
	r := &in.reads
	for in.ended.wait(pulse.After(checkReadsEvery)) {
		if _, err := in.checkReads(); err != nil {
			in.log.Warn("damage may go unnoticed until the next verification of the store", "err", err)
			return
		}
		r.mu.Lock()
		streams := slices.Collect(maps.Keys(r.unrecorded))
		clear(r.unrecorded)
		r.mu.Unlock()
		if len(streams) == 0 {
			continue
		}
		r.waiting.Store(true)
		in.verify(dir, func() bool { return in.ended.wait(time.After(0)) })
		r.waiting.Store(false)
		for _, stream := range streams {
			if err := in.recordFailedRead(stream); err != nil {
				r.mu.Lock()
				r.unrecorded[stream] = true
				r.mu.Unlock()
			}
		}
	}
}

// recordFailedRead records the loss of a replica. The verification of a single store has done that already.
func (in *Integrity) recordFailedRead(stream string) error {
	damage := in.damage.list()[stream]
	if damage == nil || !in.replicated() {
		return nil
	}
	conn, err := in.transport.Local()
	if err != nil {
		return err
	}
	defer conn.Close()
	return markDamaged(conn, stream, damage)
}

// ErrDamaged means that a reader of the store may have missed a record.
var ErrDamaged = errors.New("the store is damaged")

// CheckReads returns ErrDamaged, and the name of a node, if a read of the stream before the call may have skipped a record.
func CheckReads(ctx context.Context, conn *nats.Conn, info *jetstream.StreamInfo) (node string, err error) {
	if info.Cluster == nil {
		return "", nil
	}
	nodes := []string{info.Cluster.Leader}
	for _, r := range info.Cluster.Replicas {
		if !r.Offline {
			nodes = append(nodes, r.Name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	for _, node := range nodes {
		reply, err := conn.RequestWithContext(ctx, damageSubject(node), []byte(info.Config.Name))
		switch {
		case errors.Is(err, nats.ErrNoResponders): // the node has just stopped, and has verified nothing
		case err != nil:
			return node, err
		case len(reply.Data) > 0:
			return node, ErrDamaged
		}
	}
	return "", nil
}
