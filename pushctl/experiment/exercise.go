package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// knobClass says how far mirrored traffic exercises some knobs.
type knobClass struct {
	knobs    string // names, or a family as "tls.*"; a name overrides its family
	lacks    string // what the knobs need and a shadow lacks; empty if they are exercised
	nodeWide bool   // the knobs limit a total of the node, which a sample does not reach
}

// knobClasses classifies every knob. docs/guides/experiments.md lists those that are not exercised.
func knobClasses() []knobClass {
	return []knobClass{
		{knobs: "broadcast.slice close.wait conn.* gc.percent history.* log.* message.* profile.* queue.* read.* replay.* slow.* " +
			"socket.* stats.* user.* websocket.* write.* app.NAME.queue_bytes_max"},
		{nodeWide: true, knobs: "accept.* app.NAME.conns_max app.NAME.publish_rate_max broadcast.rate_max conns.buffer_bytes_max conns.max " +
			"gc.hold_while_backlog gc.memory_limit groups.max inbox.items_max memory.* replay.bytes_max replay.group_bytes_max"},
		{knobs: "tls.* handshake.* heartbeat.* conns.allow conns.allow_plain conns.deny conns.address_max", lacks: "the clients' networks, addresses and TLS"},
		{knobs: "groups.open groups.public groups.history client_publish.* orders.* tokens.*", lacks: "the clients' rights"},
		{knobs: "dispatch.* drain.* reconnect.*", lacks: "clients that choose when and where to connect"},
		{knobs: "publish.* send.* jobs.* events.* app.NAME.up_rate_max", lacks: "the back end's own requests and webhooks"},
		{knobs: "inbox.* retain.* presence.* dedup.* answers.*", lacks: "acknowledgements, last values, presence, answers and a check for duplicates"},
		{knobs: "link.* check.*", lacks: "other nodes"},
		{knobs: "admin.* recorder.* tap.*", lacks: "operators and their tools"},
	}
}

// classOf returns nil for a knob that this pushctl does not know.
func classOf(name string) *knobClass {
	family, _, _ := strings.Cut(name, ".")
	if family == "app" {
		name = "app.NAME" + name[max(strings.LastIndex(name, "."), 0):]
	}
	classes := knobClasses()
	for _, pattern := range []string{name, family + ".*"} {
		i := slices.IndexFunc(classes, func(c knobClass) bool { return slices.Contains(strings.Fields(c.knobs), pattern) })
		if i >= 0 {
			return &classes[i]
		}
	}
	return nil
}

// ShadowLacks returns what a shadow would need to exercise a knob, or "".
func ShadowLacks(knob string) string {
	return cmp.Or(classOf(knob), &knobClass{lacks: "a pushctl that knows the knob"}).lacks
}

// unexercised says why an experiment cannot pass the settings, or returns "". load is the percentage of production's
// traffic that the shadows get.
func unexercised(settings []Setting, load float64) string {
	for _, s := range settings {
		class := classOf(s.Name)
		switch {
		case class == nil:
			return "this pushctl cannot tell whether a shadow exercises " + s.Name + ": use a newer pushctl"
		case class.lacks != "":
			return "a shadow cannot exercise " + s.Name + ", because it lacks " + class.lacks
		case class.nodeWide && load < 100:
			return fmt.Sprintf("a shadow cannot exercise %s with %g %% of the traffic, because the limit is for the whole node: use --sample 100%% or --amplify", s.Name, load)
		}
	}
	return ""
}

// unexercised says why this experiment cannot pass the settings, or returns "".
func (e *experiment) unexercised(settings []Setting) string {
	for _, s := range settings {
		if strings.HasPrefix(s.Name, "replay.group_") && !e.o.To.Temporary {
			return "your own shadow cannot exercise " + s.Name + ", because its clients do not resume groups: omit --to"
		}
	}
	return unexercised(settings, e.sample()*float64(max(e.o.Amplify, 1)))
}

// unresumed says why a run has not exercised the knobs of replay, or returns "". They act only on a client that returns.
func unresumed(settings []Setting, resumed uint64) string {
	const resumedMin = 20
	for _, s := range settings {
		if strings.HasPrefix(s.Name, "replay.") && resumed < resumedMin {
			return fmt.Sprintf("%s is untested, because %d mirrored clients returned with a position, and the comparison needs %d: run for longer, or use a larger --sample", s.Name, resumed, resumedMin)
		}
	}
	return ""
}

// sample is the percentage of users that production mirrors.
func (e *experiment) sample() float64 {
	if e.tap != nil && e.tap.Sample > 0 {
		return min(e.o.Query.Sample, e.tap.Sample)
	}
	return e.o.Query.Sample
}
