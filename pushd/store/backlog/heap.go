package backlog

import (
	"math"
	"runtime"
	"runtime/metrics"
	"sync"
)

const (
	slackDivisor = 8 // the heap may exceed its limit by this share, or by one block for each worker
	// releaseCycles is the number of garbage collections that free an unused block. The first starts a cleanup, which may
	// end during the second. The cleanup puts the block into a sync.Pool, and that takes two more.
	releaseCycles = 4
)

// heapGuard keeps reads within the runtime's memory limit.
//
// The NATS file store loads a whole block to read one message, and keeps it through a weak pointer. A reconnect storm
// uses every block again before a garbage collection ends, so the runtime can free none of them. The guard admits only
// as many reads as there is room for blocks. If there is none, all reads pause while the blocks are collected.
type heapGuard struct {
	heap    func() (used, limit int64)
	collect func()

	reading sync.RWMutex // held by each read, and exclusively by a pause
	mu      sync.Mutex
	// floor is the smallest heap since the last pause. It keeps reads going if the heap is full for another reason.
	floor int64
}

// admit returns how many messages one worker may read at once from a store of that size, which is at least 1.
// The worker must call done after that read.
func (g *heapGuard) admit(storeBytes uint64) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	count := g.makeRoom(storeBytes)
	g.reading.RLock()
	return count
}

func (g *heapGuard) done() { g.reading.RUnlock() }

// isFull reports whether the runtime must collect so often that the blocks of such a store do not stay loaded.
func (g *heapGuard) isFull(storeBytes uint64) bool {
	used, limit := g.heap()
	return storeBytes > uint64(slackOf(limit)) && used > limit/4*3
}

// responses returns how many requests one worker may serve together, if messages have that mean size. Their responses
// stay in the heap until the last is complete, and those of all workers may take a quarter of the limit.
func (g *heapGuard) responses(messageBytes uint64) int {
	_, limit := g.heap()
	each := int64(min(batchBytes, batchMessages*(entryOverhead+messageBytes)))
	return int(min(max(limit/4/workers/each, 2*lookupPartsMin), togetherMax))
}

func slackOf(limit int64) int64 { return max(limit/slackDivisor, workers*blockBytes) }

func (g *heapGuard) makeRoom(storeBytes uint64) int {
	used, limit := g.heap()
	g.floor = min(g.floor, used)
	slack := slackOf(limit)
	if storeBytes <= uint64(slack) { // also without a limit
		return math.MaxInt
	}
	if used-slack > max(limit, g.floor) {
		g.reading.Lock()
		g.collect()
		g.reading.Unlock()
		used, _ = g.heap()
		g.floor = used
	}
	room := max(limit, g.floor) - used + slack
	return int(max(1, room/blockBytes/workers))
}

// runtimeHeap returns the bytes of all objects, including garbage, and the limit that gc.memory_limit sets.
func runtimeHeap() (used, limit int64) {
	samples := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64()), int64(samples[1].Value.Uint64())
}

func collectBlocks() {
	for range releaseCycles {
		runtime.GC()
	}
}
