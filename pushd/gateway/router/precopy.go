package router

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Precopy sends the logs and the last values to the next process, while the node serves.
type Precopy struct {
	r      *Router
	link   *handover.Link
	out    *slab.Outgoing
	tables []copiedTable
}

// copiedTable is state by name.
type copiedTable struct {
	changes      *handover.Changes
	kind         handover.Kind
	record       func(name string) []byte // nil if there is nothing to send
	bytesPerWork int
}

// How many bytes of a record cost one unit of handover.Work. A log's record consists of references to messages.
const (
	logBytesPerWork   = 8
	valueBytesPerWork = 256
)

// NewPrecopy starts a copy, for which everything counts as unsent. Until End, no log expires.
func (r *Router) NewPrecopy(link *handover.Link, out *slab.Outgoing) *Precopy {
	r.copying.Store(true)
	user := func(name string) []byte { return r.Logs.UserRecord(name, out) }
	group := func(name string) []byte {
		return handover.Encode(&handover.Router{GroupLog: r.Logs.GroupRecord(name, out)})
	}
	value := func(name string) []byte { return handover.Encode(&handover.Router{Retained: r.Retained.Record(name)}) }
	return &Precopy{r: r, link: link, out: out, tables: []copiedTable{
		{r.Logs.Users.Track(), handover.KindRing, user, logBytesPerWork},
		{r.Logs.Groups.Track(), handover.KindRouter, group, logBytesPerWork},
		{r.Retained.Track(), handover.KindRouter, value, valueBytesPerWork},
	}}
}

// End cancels the copy.
func (t *Precopy) End() {
	t.r.copying.Store(false)
	for _, table := range t.tables {
		table.changes.Stop()
	}
}

// Len returns the number of logs.
func (t *Precopy) Len() int { return int(t.r.Logs.Users.Len() + t.r.Logs.Groups.Len()) }

// MarkStaying records that a connection is not handed over, so that the successor knows its client to be away. Call it
// before HandOver.
func (t *Precopy) MarkStaying(h push.Handle, head Link) {
	if log, sole := t.r.UserLog(h, head); !sole {
		log.Share()
	}
}

// bytesPerSend is the size from which records are sent before the end of a round.
const bytesPerSend = 16 << 10

// Changes sends what has changed since the last call, and returns the number of records. Messages may be published
// meanwhile. It calls spend, without a lock, with the work of each record.
func (t *Precopy) Changes(spend func(handover.Work)) (sent int, err error) {
	unflushed := 0
	for _, table := range t.tables {
		for _, name := range table.changes.Take() {
			named := t.out.Named()
			record := table.record(name)
			if record == nil {
				continue
			}
			t.link.Add(table.kind, record)
			sent++
			if unflushed += len(record); unflushed >= bytesPerSend {
				unflushed = 0
				if err := t.link.Flush(); err != nil {
					return 0, err
				}
			}
			spend(handover.WorkChange + handover.Work(len(record)/table.bytesPerWork) + handover.Work(t.out.Named()-named)*handover.WorkMessage)
		}
	}
	return sent, t.link.Flush()
}
