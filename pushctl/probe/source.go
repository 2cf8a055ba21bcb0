package probe

import "context"

// Source runs probes on one process. Local and Remote implement it.
type Source interface {
	GC(context.Context, GCOptions) (*GCReport, error)
	Locks(context.Context, LockOptions) (*LockReport, error)
	CPU(context.Context, CPUOptions) (*CPUReport, error)
	Sched(context.Context, Options) (*SchedReport, error)
	Net(context.Context, NetOptions) (*NetReport, error)
}

// Privileged reports whether this process may load probes itself.
func Privileged() bool {
	return len(lacking("CAP_BPF", "CAP_PERFMON")) == 0 || len(lacking("CAP_SYS_ADMIN")) == 0
}

// Local probes a process on this host with the caller's own privileges.
type Local struct{ Target *Target }

// GC implements Source.
func (l Local) GC(ctx context.Context, o GCOptions) (*GCReport, error) {
	return GC(ctx, l.Target, o)
}

// Locks implements Source.
func (l Local) Locks(ctx context.Context, o LockOptions) (*LockReport, error) {
	return Locks(ctx, l.Target, o)
}

// CPU implements Source.
func (l Local) CPU(ctx context.Context, o CPUOptions) (*CPUReport, error) {
	return CPU(ctx, l.Target, o)
}

// Sched implements Source.
func (l Local) Sched(ctx context.Context, o Options) (*SchedReport, error) {
	return Sched(ctx, l.Target, o)
}

// Net implements Source.
func (l Local) Net(ctx context.Context, o NetOptions) (*NetReport, error) {
	return Net(ctx, l.Target, o)
}
