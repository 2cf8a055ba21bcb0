package node

import (
	"github.com/pushfleet/pushfleet/internal/build"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/record"
	"github.com/pushfleet/pushfleet/internal/timeline"
	"github.com/pushfleet/pushfleet/internal/units"
	"github.com/pushfleet/pushfleet/pushd/observe/changes"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
)

const textStopped = "stopped"

// note adds an event to the timeline. It also marks the recorder's graphs with the kinds that the
// recorder does not mark by itself.
func (n *Node) note(e timeline.Event) {
	n.timeline.Add(e)
	switch e.Kind {
	case timeline.KindUpgrade, timeline.KindDrain, timeline.KindStore, timeline.KindLink, timeline.KindCertificate:
		n.recorder.Mark(record.MarkEvent, e.String())
	}
}

// noteRevert records that the node has reverted knobs on its own, which it also does without keepers.
func (n *Node) noteRevert(knobs, why string) {
	n.note(timeline.Event{Kind: timeline.KindKnob, Text: "reverted " + knobs, Detail: why})
}

// openTimeline continues the history of the previous process, which must have closed it.
func (n *Node) openTimeline() {
	n.timeline.Open(n.cfg.StateDir)
	if n.heir != nil {
		n.note(timeline.Event{Kind: timeline.KindUpgrade, Text: "upgraded to " + build.Version, Detail: units.Plural(n.clients(), "connection") + " kept"})
		return
	}
	e := timeline.Event{Kind: timeline.KindNode, Text: "started " + build.Version}
	if last := n.timeline.Last(timeline.KindNode, timeline.KindUpgrade); last.Kind != "" && last.Text != textStopped {
		e.Detail = describeCrash(conns.OOMKills())
	}
	n.note(e)
}

// watchChanges returns a function that turns the node's samples into events.
func (n *Node) watchChanges() func(*pushdapi.Stats) {
	watcher, keeper := changes.New(n.cfg.NodeName), ""
	return func(s *pushdapi.Stats) {
		n.timeline.CheckClock()
		if n.state.Load() != stateServing { // a process that stops closes its own links
			return
		}
		for _, e := range watcher.Observe(s) {
			n.note(e)
		}
		if leader := s.Follow.Leader; leader != "" && leader != keeper {
			if keeper != "" { // the keepers have their elections in their own timelines
				n.recorder.Mark(record.MarkEvent, "the keepers' leader is now "+leader)
			}
			keeper = leader
		}
	}
}
