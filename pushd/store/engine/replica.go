package engine

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// Replica manages this node's open copy of the store: its place in the cluster, its disk space and its maintenance.
type Replica struct {
	files
	server    *natsServer
	transport *Transport
	damage    func() error // Integrity.Damage
	ended     lifetime
	capacity  int64 // bytes that the disk had for streams at the start
	storeMax  int64 // the same, but at least the sum of the streams' limits

	reopens    sync.Mutex // held by reopen
	replay     replay
	disk       diskWatch
	storeBytes atomic.Int64 // at the last call of Figures
	leaderless atomic.Int64 // a time.Duration; see countLeaderless
}

// start begins the background work on the streams in dir. The tasks end with r.ended.
func (r *Replica) start(tasks *sync.WaitGroup, dir string) {
	tasks.Go(func() { r.settle(dir) })
	tasks.Go(func() { r.watchRoom(dir) })
	tasks.Go(func() { r.watchDisk(dir) })
	tasks.Go(r.keepCachesLimited)
	if r.replicated() {
		tasks.Go(r.replaceLost)
		if err := errors.Join(r.answerCapacity(), r.answerPosition()); err != nil {
			r.log.Warn("cannot tell other nodes the size of this replica's disk, so the store cannot grow", "err", err)
		}
	} else if r.store.Sync == 0 {
		if err := r.answerDeletions(); err != nil {
			r.log.Warn("cannot delete stored messages together, so each deletion syncs the disk", "err", err)
		}
		for stream, prefixes := range r.store.SharedSyncs {
			if c, err := r.newCommitter(stream, prefixes); err != nil {
				r.log.Warn("writes to the store cannot share their syncs, so the store is slower", "stream", stream, "err", err)
			} else {
				tasks.Go(c.run)
			}
		}
	}
	if r.store.Brings() {
		r.transport.bringing.Store(true)
		tasks.Go(func() { r.bring(r.ended, r.store.Brought) })
	}
}

// IsClustered reports whether the copy is one of three replicas. r may be nil.
func (r *Replica) IsClustered() bool { return r != nil && r.replicated() }

// configure adds JetStream and the cluster to the server's options. The streams in o.StoreDir must have been checked.
func (r *Replica) configure(o *server.Options) (err error) {
	s := r.store
	// The previous process or the recovery has written the indexes, except those that an erasure has removed.
	r.index(o.StoreDir, s.Resumed || s.Recovered != nil)
	if o.JetStreamMaxStore = s.Max; s.Max == 0 {
		if o.JetStreamMaxStore, err = room(o.StoreDir); err != nil {
			return err
		}
	}
	r.capacity = o.JetStreamMaxStore
	if need := s.reserved(o.StoreDir); need > 0 && need >= o.JetStreamMaxStore {
		r.log.Warn("the disk may fill up before the store reaches inbox.bytes_max: free disk space, or lower the knob",
			"folder", o.StoreDir, "available_bytes", o.JetStreamMaxStore, "reserved_bytes", need)
		o.JetStreamMaxStore = need + roomMin // the rest is for streams without a limit
	}
	o.JetStream, o.SyncInterval, o.SyncAlways = true, s.Sync, s.Sync == 0
	if r.storeMax = o.JetStreamMaxStore; s.Copies == "" {
		return nil
	}
	o.JetStreamMaxStore = replicaStoreMax
	host, port, err := net.SplitHostPort(cmp.Or(s.CopiesListen, s.Copies))
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return err
	}
	// The server dials its routes only once it listens for clients. Nothing uses this port, which needs the fleet's secret too.
	o.DontListen, o.Host, o.Port = false, "127.0.0.1", server.RANDOM_PORT
	o.Cluster = server.ClusterOpts{Name: clusterName(r.transport.shard), Host: cmp.Or(host, "0.0.0.0"), Port: n, Advertise: s.Copies, TLSConfig: r.transport.keys.tls(), TLSTimeout: dialMax.Seconds(),
		NoAdvertise: true, PingInterval: pingEvery * pingsOut, MaxPingsOut: pingsOut}
	r.server.login = newSystemLogin(r.server)
	o.CustomClientAuthentication, o.AuthTimeout = r.server.login, startMax.Seconds()
	o.CustomRouterAuthentication = &r.server.isolation
	peers, _ := r.transport.Peers()
	if o.Routes = r.routes(peers); o.Routes == nil {
		return fmt.Errorf("the store needs exactly %d nodes with --inbox %d, and this node is not one of them", copies, copies)
	}
	return nil
}

// settle syncs the directories of new streams until the engine ends, because the server does not sync them.
func (r *Replica) settle(dir string) {
	streams := r.store.Format.StreamsDir(dir)
	for last := (time.Time{}); ; {
		if i, err := os.Stat(streams); err == nil && !i.ModTime().Equal(last) {
			last = i.ModTime()
			if err := syncAll(streams); err != nil {
				r.log.Warn("cannot sync the store to disk; stored messages may be lost if the machine loses power", "err", err)
			}
		}
		if !r.ended.wait(pulse.After(time.Second)) {
			return
		}
	}
}
