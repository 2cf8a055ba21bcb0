// Package journal writes a node's timeline: its starts, crashes and stops, and the changes that its samples show.
package journal

import (
	"log/slog"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/observe/changes"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/recorder"
)

const textStopped = "stopped"

// Journal is safe for concurrent use, except for Observe.
type Journal struct {
	Timeline *timeline.Log
	Recorder *recorder.Recorder // set it before Open

	changes *changes.Watcher
	leader  string // of the keepers, as last seen
}

// New returns the journal of the named node. It writes no file before Open.
func New(node string, log *slog.Logger) *Journal {
	return &Journal{Timeline: timeline.NewLog(log), changes: changes.New(node)}
}

// Note adds an event to the timeline. It also marks the recorder's graphs with the kinds that the
// recorder does not mark by itself.
func (j *Journal) Note(e timeline.Event) {
	j.Timeline.Add(e)
	switch e.Kind {
	case timeline.KindUpgrade, timeline.KindDrain, timeline.KindStore, timeline.KindLink, timeline.KindCertificate:
		j.Recorder.Mark(record.MarkEvent, e.String())
	}
}

// Reverted records that the node has reverted knobs on its own, which it also does without keepers.
func (j *Journal) Reverted(knobs, why string) {
	j.Note(timeline.Event{Kind: timeline.KindKnob, Text: "reverted " + knobs, Detail: why})
}

// Open continues the timeline in dir, which the previous process must have closed. It records the start of this
// process, or the upgrade to it and the clients that it has kept.
func (j *Journal) Open(dir string, upgraded bool, clients int64) {
	j.Timeline.Open(dir)
	if upgraded {
		j.Note(timeline.Event{Kind: timeline.KindUpgrade, Text: "upgraded to " + build.Version, Detail: units.Plural(clients, "connection") + " kept"})
		return
	}
	e := timeline.Event{Kind: timeline.KindNode, Text: "started " + build.Version}
	if last := j.Timeline.Last(timeline.KindNode, timeline.KindUpgrade); last.Kind != "" && last.Text != textStopped {
		e.Detail = describeCrash(conns.OOMKills())
	}
	j.Note(e)
}

// Stopped records a clean stop. Without it, the next start reports a crash.
func (j *Journal) Stopped() { j.Note(timeline.Event{Kind: timeline.KindNode, Text: textStopped}) }

// AddCrashes adds the recent starts after a crash to a sample.
func (j *Journal) AddCrashes(s *pushdapi.Stats) {
	events := j.Timeline.History(health.CrashWindow).Events
	s.Crashes, s.OOMKills = countCrashes(events)
	s.CrashInterval = crashInterval(events)
}

// Observe turns the differences from the previous sample into events.
func (j *Journal) Observe(s *pushdapi.Stats) {
	for _, e := range j.changes.Observe(s) {
		j.Note(e)
	}
	leader := s.Follow.Leader
	if leader == "" || leader == j.leader {
		return
	}
	if j.leader != "" { // the keepers have their elections in their own timelines
		j.Recorder.Mark(record.MarkEvent, "the keepers' leader is now "+leader)
	}
	j.leader = leader
}
