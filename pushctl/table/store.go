package table

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Store renders the replicas of the message store, and its problems.
func Store(r *health.StoreReport, now time.Time, wide bool, st Style) []string {
	if r.Summary == "" {
		return []string{"no node stores messages: start one node with --inbox 1, or three with --inbox 3"}
	}
	lines := shardLines(r, wide, st)
	for _, shard := range r.Shards {
		lines = append(append(lines, ""), shardLines(shard, wide, st)...)
	}
	if len(r.Problems) > 0 {
		lines = append(lines, "")
	}
	for _, f := range r.Problems {
		if f.Next == "pushctl store" {
			f.Next = ""
		}
		lines = append(lines, statusProblem(&f, now, wide, st, nil, nil)...)
	}
	return lines
}

func shardLines(r *health.StoreReport, wide bool, st Style) []string {
	title := orNone(r.Shard != "", "shard "+Safe(r.Shard)+": ") + Safe(r.Summary) + orNone(r.BytesMax > 0, ", "+units.Plural(r.Messages, "message"))
	lines := []string{st.Apply(Strong, Cut(title, Columns))}
	g := &Grid{Columns: []Column{{Head: "NODE", Key: true}, {Head: "ROLE"}, {Head: "STATE"}, {Head: "BEHIND", Right: true},
		{Head: "WRITE P99", Right: true}, {Head: "FSYNC", Right: true}, {Head: "FREE DISK", Right: true}}}
	for i := range r.Replicas {
		p := &r.Replicas[i]
		write, fsync, free := units.Dash, units.Dash, units.Dash
		if p.Write != nil && p.Write.P99 > 0 {
			write = units.Cell(p.Write.P99)
		}
		if p.Disk != nil {
			fsync, free = units.Cell(p.Disk.SyncSeconds), units.Bytes(p.Disk.FreeBytes)
		}
		g.Rows = append(g.Rows, []Text{{S: cmp.Or(Safe(p.Node), units.Dash)}, {S: p.Role}, replicaState(p), {S: countCell(int64(p.Lag))}, {S: write}, {S: fsync}, {S: free}})
	}
	if len(g.Rows) > 0 {
		lines = append(lines, g.Lines(st.Columns(wide), st)...)
	}
	for _, node := range r.Spares {
		lines = append(lines, Cut(Safe(node)+" has no replica; it can replace a lost replica", Columns))
	}
	return lines
}

func replicaState(p *health.Replica) Text {
	switch {
	case p.Disk != nil && p.Disk.Failed:
		return Text{"cannot write", Bad}
	case p.InSync:
		return Text{"in sync", Good}
	case p.Copied != nil && p.SilentSeconds < 2:
		return Text{"copying, " + units.Percent(100**p.Copied), Warn}
	case p.Role == health.StateUnknown:
		return Text{units.Dash, Plain}
	case p.SilentSeconds >= 2:
		return Text{"silent " + units.Cell(round(p.SilentSeconds)), Bad}
	}
	return Text{"not in sync", Warn}
}

var restoreSteps = map[string]string{
	pushdapi.StepScan:     "reading the main shard",
	pushdapi.StepVerify:   "verifying the backup",
	pushdapi.StepPause:    "pausing the store",
	pushdapi.StepKeep:     "saving the messages that are not in the backup",
	pushdapi.StepMessages: "writing messages",
	pushdapi.StepAcks:     "writing acknowledgements",
	pushdapi.StepFollows:  "writing follows and jobs",
	pushdapi.StepResume:   "resuming the store",
}

// RestoreStep describes the progress of a restore or import.
func RestoreStep(s pushdapi.RestoreStep) string {
	return restoreSteps[s.Step] + orNone(s.Of > 0, ": "+units.Count(s.Done)+" of "+units.Count(max(s.Done, s.Of)))
}
