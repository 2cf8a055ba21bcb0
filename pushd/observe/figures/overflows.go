package figures

import "github.com/pushfleet/pushfleet/internal/diagnosis/record"

// listenOverflows counts the connections that found a listen queue of the node full. The kernel has no such counter. A
// listener's drops include each lost handshake packet, and the overflows are those of all programs. So a drop counts
// only as far as the overflows have grown at the same time.
type listenOverflows struct {
	drops, host uint64 // at the last update
	total       uint64
}

// update takes the drops of the node's listeners and the overflows of the host, and returns the total.
func (o *listenOverflows) update(drops, host uint64) uint64 {
	o.total += min(drops-min(drops, o.drops), host-min(host, o.host))
	o.drops = max(o.drops, drops)
	o.host = host
	return o.total
}

// hostOverflows returns the listen overflows of the network namespace. ok is false if the kernel hides them.
func hostOverflows(buf *[]byte) (_ uint64, ok bool) {
	s := headed("self/net/netstat", []column{{key: "TcpExt.ListenOverflows"}})
	s.open("/proc")
	defer s.close()
	var v [1]int64
	s.read(buf, v[:])
	return uint64(v[0]), v[0] != record.Missing
}

// countOverflows returns the node's listen overflows. A silent loop's drops are missing, and the overflows of the host
// must wait for them.
func (l *Loops) countOverflows(drops uint64, complete bool) uint64 {
	if !complete {
		return l.overflows.total
	}
	host, ok := hostOverflows(&l.netstat)
	if !ok {
		host = drops
	}
	return l.overflows.update(drops, host)
}
