package probe

import (
	"context"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// SchedReport is how long threads were ready and waited for a processor.
type SchedReport struct {
	Run
	All     Times    `json:"all"`
	Threads []Thread `json:"threads"` // largest total first
	Hist    []Bar    `json:"hist"`

	QuotaCores float64 `json:"quota_cores,omitempty"`       // of the process's control groups
	Throttled  float64 `json:"throttled_seconds,omitempty"` // by that quota, during the probe
}

// Thread is the waits of one thread.
type Thread struct {
	TID  uint32 `json:"tid"`
	Name string `json:"name"` // "" if it has ended
	Times
}

// Sched watches the run queue for a process of any kind.
func Sched(ctx context.Context, t *Target, o Options) (*SchedReport, error) {
	if err := rootPIDs(); err != nil {
		return nil, err
	}
	objs, err := t.load("sched", map[string]any{"tgid": uint32(t.PID)})
	if err != nil {
		return nil, err
	}
	s := t.session(o, objs, Cost{})
	defer s.close()
	if s.links, err = tracepoints(objs, "switched", "wakeup_new", "wakeup"); err != nil {
		return nil, err
	}
	groups := procfs.Host().Process(t.PID).Cgroups()
	throttled := groups.ThrottledSeconds()
	end, err := s.run(ctx, nil)
	if err != nil {
		return nil, err
	}
	r := &SchedReport{Threads: []Thread{}, QuotaCores: groups.CPUQuota(), Throttled: max(groups.ThrottledSeconds()-throttled, 0)}
	var all Waits
	err = each(objs.Maps["threads"], func(tid uint32, w *Waits) {
		all.Merge(w)
		name, _ := procfs.Host().Process(t.PID).Thread(int(tid)).Name() // "" if it has ended
		r.Threads = append(r.Threads, Thread{tid, name, w.times()})
	})
	if err != nil {
		return nil, err
	}
	r.All, r.Hist = all.times(), all.Bars()
	sortBy(r.Threads, func(t *Thread) float64 { return t.Total })
	r.Run, err = s.about(end)
	return r, err
}
