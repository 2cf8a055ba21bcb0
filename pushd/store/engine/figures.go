package engine

import "github.com/nats-io/nats-server/v2/server"

// Figures is one look at an engine.
type Figures struct {
	Peers      int    // other nodes that are known
	Conns      int    // connections to the server, those of this node included
	Pending    int64  // bytes that they have not taken yet
	Slow       int64  // connections that were cut since they took too little, since the start
	StoreBytes int64  // on disk
	StoreMax   int64  // 0 where this node keeps no streams
	Damaged    uint64 // copies of streams that failed their checksums, since the start
	Address    string // see Addr
}

// Figures returns them. Of a NATS that runs elsewhere only the peers are known.
// It waits for as long as the server waits for the disk.
func (e *Engine) Figures() Figures {
	peers, _ := e.Peers()
	f := Figures{Peers: len(peers), Address: e.Addr()}
	s := e.server.Load()
	if s == nil {
		return f
	}
	f.Conns, f.Slow = s.NumClients(), s.NumSlowConsumers()
	if z, err := s.Connz(&server.ConnzOptions{}); err == nil {
		for _, c := range z.Conns {
			f.Pending += int64(c.Pending)
		}
	}
	if e.Replica != nil {
		f.Damaged = e.DamageCount()
		f.StoreBytes, f.StoreMax = e.Replica.usage()
	}
	return f
}

// usage returns the bytes in the streams and their limit, or zeros if the server does not report them.
func (r *Replica) usage() (bytes, limit int64) {
	if r.isReplaying() { // a report would wait for the end of the replay
		return int64(r.store.Size()), r.storeMax
	}
	z, err := r.server.report(nil)
	if err != nil {
		return 0, 0
	}
	r.storeBytes.Store(int64(z.Store))
	return int64(z.Store), r.storeMax
}
