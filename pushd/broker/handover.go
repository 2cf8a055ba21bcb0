package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// pause is a Hold in progress. New batches wait for its end, so that the batches under
// way can finish however steady the traffic is.
type pause struct {
	begun time.Time
	ended chan struct{}
}

// storeGrace is how long a Hold lets messages wait for room in the store. Their
// publishers are then answered as on a timeout of the store, and retry.
const storeGrace = 2 * time.Second

// Hold pauses all publishers, none of them between routing a message and leaving it
// with a loop. Release resumes them in this process, Leave in the successor. Hold fails,
// and resumes them, if ctx ends first. After Drain, it first lets streams and clients publish what was read from them.
func (p *Broker) Hold(ctx context.Context) error {
	for p.draining.Load() && (p.hasStreams() || !p.clients.empty()) && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	p.paused.Store(&pause{begun: time.Now(), ended: make(chan struct{})})
	for !p.takeAllIfIdle(ctx) {
		if ctx.Err() != nil {
			waiting := p.posting.Load()
			p.resume()
			return fmt.Errorf("timed out pausing publishers (%d are waiting for space in an event loop's queue or on a link to another node; see pushctl stats): %w", waiting, ctx.Err())
		}
		p.wakeRelay() // a batch that was under way may have made the fleet busy
		time.Sleep(time.Millisecond)
	}
	p.arrival.Lock()
	return nil
}

func (p *Broker) hasStreams() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.streams) > 0
}

// takeAllIfIdle takes all slots and keeps them, unless a batch is half posted and needs
// a slot to finish.
func (p *Broker) takeAllIfIdle(ctx context.Context) bool {
	p.holding.Lock()
	defer p.holding.Unlock()
	for n := range cap(p.slots) {
		select {
		case p.slots <- struct{}{}:
		case <-ctx.Done():
			p.giveBack(n)
			return false
		}
	}
	if p.posting.Load() > 0 || p.awaitsFleet() {
		p.giveBack(cap(p.slots))
		return false
	}
	return true
}

func (p *Broker) resume() {
	close(p.paused.Swap(nil).ended)
	p.wakeRelay()
}

// holdOverdue reports whether a Hold has waited for storeGrace.
func (p *Broker) holdOverdue() bool {
	h := p.paused.Load()
	return h != nil && time.Since(h.begun) >= storeGrace
}

// awaitsFleet reports whether a Hold still waits for the outcomes of messages that went to their
// owners. The successor's messages could overtake those.
func (p *Broker) awaitsFleet() bool {
	return p.Fleet != nil && !p.Fleet.Idle() && !p.holdOverdue()
}

func (p *Broker) giveBack(places int) {
	for range places {
		p.release()
	}
}

// Release ends a Hold.
func (p *Broker) Release() {
	p.arrival.Unlock()
	p.resume()
	p.giveBack(cap(p.slots))
}

// Leave ends a Hold after the successor process has taken over. Waiting publishers get ErrMoved, and streams are
// interrupted.
func (p *Broker) Leave() {
	p.moved.Store(true)
	p.Release()
	p.interruptStreams()
}

// Moved reports whether Leave was called.
func (p *Broker) Moved() bool { return p.moved.Load() }

// StillServes waits for the end of a Hold, and reports whether this process has kept the node. If it has not, the
// successor may lack a change that was made before the call.
func (p *Broker) StillServes(ctx context.Context) bool {
	if h := p.paused.Load(); h != nil {
		select {
		case <-h.ended:
		case <-ctx.Done():
			return false
		}
	}
	return !p.Moved()
}

// each calls f with every counter and its stable name.
func (c *Counts) each(f func(name string, v *uint64)) {
	pushdapi.TotalCounters.Each(&c.Totals, f)
	f("lines", &c.Lines)
	f("bad_lines", &c.BadLines)
	for i := range c.Dropped {
		f("dropped."+push.DropReason(i).String(), &c.Dropped[i])
	}
}

// seenPerRecord limits the size of a record of recent IDs.
const seenPerRecord = 4096

// seenRecord is a KindSeen record. It has either recent message IDs or a waiting message of a client.
//
//handover:record
type seenRecord struct {
	secret []uint64 `handover:"1"`
	ids    []uint64 `handover:"2"` // triples of a place in the table, a hash, and the kind with the time

	sender     push.Handle `handover:"10"`
	fromClient []byte      `handover:"3"`
}

// HandOver sends the totals, the recent IDs and the clients' waiting messages to a successor. The caller has called
// Hold, and stopped the loops.
func (p *Broker) HandOver(link *handover.Link) error {
	p.mu.Lock()
	p.rates.update(reactor.MS(p.Clock()), &p.total)
	total, rates := p.total, p.rates
	p.mu.Unlock()
	e := stats.Counts(func(f func(string, *uint64)) {
		total.each(f)
		rates.each(f)
	})
	if err := link.Put(handover.KindCounts, e); err != nil {
		return err
	}
	if err := p.clients.handOver(link); err != nil {
		return err
	}
	window, now := uint32(p.Knobs.DedupWindow.Get()/time.Millisecond), reactor.MS(p.Clock())
	list := []uint64{}
	flush := func() error {
		e = e[:0]
		saved := seenRecord{secret: p.secret[:], ids: list}
		saved.Append(&e)
		list = list[:0]
		return link.Put(handover.KindSeen, e)
	}
	for place, s := range p.dedup.all {
		if now-s.at >= window {
			continue
		}
		list = append(list, uint64(place), s.hash, uint64(s.kind)<<32|uint64(s.at))
		if len(list) >= seenPerRecord {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}

// TakeOver reads a record of HandOver.
func (p *Broker) TakeOver(k handover.Kind, record []byte) error {
	if k == handover.KindCounts {
		defer p.rates.startAt(&p.total)
		return errors.Join(stats.ReadCounts(record, p.total.each), stats.ReadCounts(record, p.rates.each))
	}
	var saved seenRecord
	if err := saved.Decode(record); err != nil {
		return err
	}
	copy(p.secret[:], saved.secret)
	for ids := saved.ids; len(ids) >= 3; ids = ids[3:] {
		p.dedup.restore(uint32(ids[0]), dedupEntry{ids[1], uint32(ids[2]), targetKind(ids[2] >> 32)})
	}
	if saved.fromClient != nil {
		p.clients.add(clientMessage{bytes.Clone(saved.fromClient), saved.sender, p.Clock()}) // they fitted before
	}
	return nil
}
