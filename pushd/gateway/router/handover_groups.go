package router

import "github.com/pushfleet/pushfleet/pushd/memory/handover"

// groupTable is state by group that is pre-copied: the group logs or the last values.
type groupTable struct {
	changes      *handover.Changes
	record       func(group string) handover.Router
	bytesPerWork int
}

// trackGroups marks all group logs and last values as unsent.
func (t *Precopy) trackGroups() {
	logRecord := func(group string) handover.Router {
		return handover.Router{GroupLog: t.r.Logs.Record(group, t.out)}
	}
	valueRecord := func(group string) handover.Router {
		return handover.Router{Retained: t.r.Retained.Record(group)}
	}
	t.groups = []groupTable{
		{t.r.Logs.Track(), logRecord, logBytesPerWork},
		{t.r.Retained.Track(), valueRecord, valueBytesPerWork},
	}
}

// How many bytes of a record cost one unit of handover.Work. A log's record consists of references to messages.
const (
	logBytesPerWork   = 8
	valueBytesPerWork = 256
)

// Groups sends the group logs and last values that have changed since the last call, and returns their
// number. It calls spend, without a lock, with the work of each one.
func (t *Precopy) Groups(spend func(handover.Work)) (sent int, err error) {
	var e handover.Enc
	unflushed := 0
	for _, table := range t.groups {
		for _, group := range table.changes.Take() {
			named := t.out.Named()
			e = e[:0]
			record := table.record(group)
			record.Append(&e)
			t.link.Add(handover.KindRouter, e)
			sent++
			unflushed += len(e)
			if unflushed >= ringBytesPerSend {
				unflushed = 0
				if err := t.link.Flush(); err != nil {
					return 0, err
				}
			}
			spend(handover.WorkChange + handover.Work(len(e)/table.bytesPerWork) + handover.Work(t.out.Named()-named)*handover.WorkMessage)
		}
	}
	return sent, t.link.Flush()
}
