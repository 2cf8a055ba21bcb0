package testdelivery

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The nodes of the example.
const (
	entry = iota
	gateway
	bystander
	spare
)

// example has one client and six messages, which are sent at the times 10 to 60: 0 and 1 are stored, 2 and 3 go to
// the user, and 4 and 5 to the group. seen lists the client's events: message numbers, "gap", "groupgap", "resume"
// and "new". Each event follows the previous one at once, or at the time after an @.
func example(seen string) *History {
	user, group := User(1), Group(1)
	h := &History{Nodes: 5, GapMax: 100, Offline: 5}
	for i, to := range []Name{user, user, user, user, group, group} {
		at := time.Duration(10 + 10*i)
		h.Messages = append(h.Messages, Message{Request: Request{[]int{entry}, at, at + 1, Success}, To: []Name{to}, Stored: i < 2})
	}
	conns, now := []Connection{{Node: gateway, To: Never}}, time.Duration(0)
	for word := range strings.FieldsSeq(seen) {
		word, text, _ := strings.Cut(word, "@")
		at, _ := strconv.Atoi(text)
		now = max(now, time.Duration(at))
		last := &conns[len(conns)-1]
		switch word {
		case "resume", "new":
			last.To = now
			conns = append(conns, Connection{Node: spare, From: now, To: Never, Resumed: word == "resume"})
		case "gap":
			last.Frames = append(last.Frames, Frame{At: now, Gap: true})
		case "groupgap":
			last.Frames = append(last.Frames, Frame{At: now, Gap: true, Name: group})
		default:
			number, _ := strconv.Atoi(word)
			now = max(now, time.Duration(11+10*number))
			last.Frames = append(last.Frames, Frame{At: now, Message: number})
		}
	}
	h.Clients = []Client{{Names: []Name{user, group}, Replayed: []Name{user, group}, Connections: conns}}
	return h
}

func fails(f Failure) func(*History) {
	return func(h *History) { h.Failures = append(h.Failures, f) }
}

func down(node int) func(*History) { return fails(Failure{Node: node, To: 70}) }

func outcome(number int, o Outcome) func(*History) {
	return func(h *History) { h.Messages[number].Outcome = o }
}

func expectKind(t *testing.T, r Report, want string) {
	t.Helper()
	var kinds []string
	for _, problem := range r.Problems {
		kind, _, _ := strings.Cut(problem, ":")
		kinds = append(kinds, kind)
	}
	if strings.Join(slices.Compact(kinds), ", ") != want {
		t.Errorf("want %q, found %q", want, r.Problems)
	}
}

func checkOf(t *testing.T) func(seen, want string, edits ...func(*History)) {
	return func(seen, want string, edits ...func(*History)) {
		t.Helper()
		h := example(seen)
		for _, edit := range edits {
			edit(h)
		}
		expectKind(t, h.Check(), want)
	}
}

func TestLosses(t *testing.T) {
	f := checkOf(t)
	f("0 1 2 3 4 5", "")
	f("0 1 3 4 5", "silent loss", down(gateway))
	f("0 1 gap@31 3 4 5", "", down(gateway))
	f("0 1 new@31 3 4 5", "")
	f("0 1 resume@31 3 4 5", "silent loss")
	f("0 1 2 3 4 groupgap@61", "", down(gateway))
	f("0 1 2 4 5 groupgap", "silent loss", down(gateway))                   // for another name
	f("0 1 2 gap 4 5", "silent loss", down(gateway))                        // too early
	f("0 1 3 gap 4 5", "silent loss", down(gateway))                        // the position has passed the loss
	f("0 1 2 3 4 groupgap@171", "silent loss, needless gap", down(gateway)) // too late
	f("0 1 3 gap 4 5", "", down(gateway), outcome(2, Partial))
	f("0 1 3 4 5", "silent loss", down(gateway), outcome(2, Partial))
	f("0 1 3 4 5", "", down(gateway), outcome(2, Unknown))
	takeover := func(h *History) { h.Takeovers = []Takeover{{To: 70}} }
	f("0 1 3 gap 4 5", "", down(gateway), takeover)
	f("0 1 3 4 5", "silent loss", down(gateway), takeover)
	crash := fails(Failure{Node: entry, From: 60, To: 80, Stopped: true})
	f("0 1 3 4 5", "", down(gateway), outcome(2, Partial), crash)
	f("0 1 3 4 5", "silent loss", down(gateway), crash)
	f("0 1 3 4 5", "silent loss", fails(Failure{Node: gateway, To: 50}), outcome(2, Partial), crash)
}

func TestStoredMessages(t *testing.T) {
	f := checkOf(t)
	toGroup := func(h *History) { h.Messages[1].To = []Name{Group(1)} }
	f("0 2 gap 3 4 5", "stored message lost", down(gateway))
	f("0 2 gap 3 4 5", "stored message lost", down(gateway), toGroup)
	f("0 new@21 2 3 4 5", "stored message lost")
	f("0 new@21 2 3 4 5", "", toGroup)
	f("0 2 3 4 5", "", outcome(1, Unknown))
	moved := func(h *History) { h.Clients[0].Moved = true }
	f("0 2 gap 3 4 5", "", moved, toGroup)
	f("0 2 3 4 5", "silent loss", moved, toGroup)
	f("0 2 gap 3 4 5", "stored message lost", moved)
	secondDevice := func(h *History) { h.Clients = append(h.Clients, example("0 1 2 3 4 5").Clients...) }
	f("0 2 gap 3 4 5", "stored message lost", down(gateway), secondDevice)
	f("0 new@21 2 3 4 5", "", secondDevice)
}

func TestBystanders(t *testing.T) {
	f := checkOf(t)
	timed := func(h *History) { h.DelayMax = 20 }
	f("0 1 gap@31 3 4 5", "lost to a bystander", down(bystander))
	f("0 1 gap@31 3 4 5", "lost to a bystander", down(bystander), outcome(2, Partial))
	f("0 1 gap@31 3 4 5", "", down(entry))
	f("0 1 gap@31 3 4 5", "", down(2), down(3), down(4))
	f("0 1 2 3 resume groupgap@55 5", "", down(gateway))
	f("0 1 2 3 resume 4 groupgap@65", "lost to a bystander", down(gateway))
	entryFails := fails(Failure{Node: entry, From: 45, To: 55})
	f("0 1 2 3 resume@55 groupgap@65", "", entryFails, outcome(4, Partial))
	f("0 1 2 3 groupgap@65", "lost to a bystander", entryFails, outcome(4, Partial))
	f("0 1 2 3 resume@55 groupgap@65", "lost to a bystander", down(bystander), outcome(4, Partial))
	f("0 1 2 3 4 5@80", "", down(bystander), timed)
	f("0 1 2 3 4 5@81", "late", down(bystander), timed)
	f("0 1 2 3 4 5@81", "", down(gateway), timed)
}

func TestNeedlessGaps(t *testing.T) {
	f := checkOf(t)
	const all = "0 1 2 3 4 5 "
	f(all+"gap", "needless gap")
	f(all+"gap", "needless gap", down(bystander), outcome(2, Partial))
	f(all+"gap", "needless gap", down(entry))
	f(all+"gap", "", down(entry), outcome(2, Partial))
	f(all+"groupgap", "needless gap", down(entry), outcome(2, Partial))
	f(all+"gap", "", down(gateway))
	f(all+"gap@90", "needless gap", fails(Failure{Node: gateway, From: 70, To: 80})) // nothing was sent
	long := fails(Failure{Node: gateway, From: 70, To: 80, Long: true})
	f(all+"gap@90", "", long)
	f(all+"gap@69", "needless gap", long)
	f(all+"gap@181", "needless gap", long)
	f(all+"gap@90", "needless gap", fails(Failure{Node: bystander, To: 80, Long: true}))
	takeover := func(h *History) { h.Takeovers = []Takeover{{To: 70}} }
	f(all+"new@65 gap@75", "", down(entry), takeover)
	f(all+"new@65 gap@75", "needless gap", down(bystander), takeover)
	f(all+"new@71 gap@75", "needless gap", down(entry), takeover)
	f(all+"gap@75", "needless gap", down(entry), takeover)
	noGroupPosition := func(h *History) { h.Clients[0].Replayed = []Name{User(1)} }
	f(all+"resume gap", "needless gap", down(bystander))
	f(all+"resume gap", "", down(gateway))
	f(all+"resume gap", "", noGroupPosition)
	f(all+"resume@70 gap", "needless gap", noGroupPosition)
}

func TestGapsAfterAnUpgrade(t *testing.T) {
	f := checkOf(t)
	const all = "0 1 2 3 4 5 "
	upgrade := func(h *History) {
		h.Upgrades = []Upgrade{{Node: spare, From: 300, To: 310}}
		h.Clients[0].Replayed = []Name{User(1)}
	}
	f(all+"resume@200 new@250 resume@400 gap", "", upgrade)
	f(all+"resume@200 resume@305 gap", "", upgrade)
	f(all+"resume@200 resume@250 resume@400 gap", "needless gap", upgrade) // connected throughout
	f(all+"resume@200 new@250 resume@260 gap", "needless gap", upgrade)
	f(all+"resume@200 new@350 resume@400 gap", "needless gap", upgrade)
	f(all+"resume@200 new@250 resume@400 gap resume@600 gap", "needless gap", upgrade)
	f(all+"resume@200 new@250 resume@400 gap", "needless gap", upgrade, func(h *History) { h.Upgrades[0].Node = bystander })
	f(all+"resume@200 new@250 resume@400 gap", "needless gap", upgrade, func(h *History) { h.Clients[0].Replayed = h.Clients[0].Names })
}

func TestOrderAndDuplicates(t *testing.T) {
	f := checkOf(t)
	f("1 0 2 3 4 5", "order")
	f("0 1 3 2 4 5", "order")
	f("0 1 2 3 5 4", "order")
	storedGroup := func(h *History) { h.Messages[4].Stored, h.Messages[5].Stored = true, true }
	f("0 1 2 3 5 resume 4", "order", storedGroup)
	f("0 1 2 3 5 new 4", "", storedGroup)
	f("0 1 2 3 new 5 4", "order", storedGroup)
	f("1 new 0 2 3 4 5", "order")
	f("4 2 0 5 3 1", "")
	f("0 1 3 2 4 5", "", func(h *History) { h.Messages[2].Publisher = 1 })
	f("0 1 3 2 4 5", "", func(h *History) { h.Messages[2].Unordered = true })
	retry := func(h *History) { h.Messages[2].Entries = []int{spare, entry} }
	f("0 1 3 2 4 5", "order", retry, down(entry))
	f("0 1 3 2 4 5", "", retry, down(spare))
	const all = "0 1 2 3 4 5 "
	f(all+"0", "duplicate")
	f(all+"2", "duplicate", func(h *History) { h.Messages[2].Entries = []int{entry, spare} })
	f(all+"resume 0", "")
	f(all+"resume 0 0", "duplicate")
	f(all+"resume 2", "duplicate")
	f(all+"resume gap 2", "", down(gateway))
	f(all+"6", "wrong recipient")
	f(all, "wrong recipient", func(h *History) { h.Messages[2].To = []Name{User(2)} })
}

func TestLateCopyAfterAMove(t *testing.T) {
	f := checkOf(t)
	const seen = "0 1 resume@35 2 2@36 3 4 5"
	conditions := []func(*History){
		down(entry),
		func(h *History) { h.Messages[2].Answered = 37 },
		func(h *History) { h.Takeovers = []Takeover{{30, 40}} },
		func(h *History) { h.Clients[0].Connections[1].Shared = true },
	}
	f(seen, "", conditions...)
	for i := range conditions {
		f(seen, "duplicate", slices.Delete(slices.Clone(conditions), i, i+1)...)
	}
	f("0 1 resume@34 2@35 2@36 3 4 5", "duplicate", conditions...) // the first copy was not replayed
}

func TestSharedState(t *testing.T) {
	f := func(o Outcome, readings, want string, failures ...Failure) {
		t.Helper()
		h := History{Nodes: 2, Failures: failures}
		change := Change{Request{[]int{entry}, 10, 11, o}, "new"}
		expectKind(t, h.CheckState(Item{Initial: "old", Changes: []Change{change}, Readings: strings.Fields(readings)}), want)
	}
	crash := Failure{Node: entry, From: 11, To: 20, Stopped: true}
	f(Success, "new new", "")
	f(Success, "new", "nodes disagree")
	f(Success, "new old", "nodes disagree")
	f(Success, "old old", "change lost", crash)
	f(Partial, "old old", "change lost")
	f(Partial, "old old", "", crash)
	f(Unknown, "old old", "")
	f(Unknown, "new new", "")
	f(Unknown, "new old", "nodes disagree")
	f(Unknown, "other other", "change lost")
}
