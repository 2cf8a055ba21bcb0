package testframes

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/native"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

var update = flag.Bool("update", false, "rewrite frames.txt")

const groupPos = "0123456789abcdef"

func TestFramesComeFromTheEncoders(t *testing.T) {
	var out bytes.Buffer
	writeMessages(t, &out)
	writeRoomFrames(t, &out)
	writeControlFrames(&out)
	if *update {
		if err := os.WriteFile("frames.txt", out.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if out.String() != file {
		t.Errorf("frames.txt is out of date: run this test with -update, and then the tests of the readers. The encoders produce:\n%s", &out)
	}
}

// A new type of frame or a new field must be added to the set, so that the readers are tested with it.
func TestSetHasEveryTypeAndField(t *testing.T) {
	f := func(path, pattern, format string) {
		t.Helper()
		source, err := os.ReadFile("../../../" + path)
		names := regexp.MustCompile(pattern).FindAllSubmatch(source, -1)
		if len(names) == 0 {
			t.Fatalf("%s has no match for %s: %v", path, pattern, err)
		}
		for _, name := range names {
			if want := fmt.Sprintf(format, name[1]); !strings.Contains(file, want) {
				t.Errorf("%s mentions %s, but no frame has it", path, want)
			}
		}
	}
	f("docs/protocol/frames.md", `"type":"(\w+)"`, `"type":%q`)
	f("docs/protocol/frames.md", "(?m)^\\| `(\\w+)`", `%q:`)
	f("pushd/gateway/protocol/native/events.go", `\.\w+\("(\w+)"`, `%q:`)
	f("pushd/message/labels.go", `json:"(\w+)`, `%q:`)
	f("pushd/message/tail.go", "`\"(\\w+)\":", `%q:`)
}

func parse(t *testing.T, body string) *message.Message {
	t.Helper()
	m := new(message.Message)
	if err := message.Parse([]byte(body), m); err != nil {
		t.Fatal(err)
	}
	return m
}

func tailOf(t *testing.T, body string) []byte {
	t.Helper()
	m := parse(t, body)
	if m.User.Given() {
		return m.AppendTail(nil, &m.User)
	}
	return m.AppendTail(nil, nil)
}

// logged passes a tail through a group's log, and replaces the random position with groupPos.
func logged(t *testing.T, tail []byte) []byte {
	r := brokertest.New(t)
	r.Router.Logs.Groups.Open("news", true).Search(nil, func() {})
	msg, space, _ := r.Messages.New(len(tail), slab.Meta{})
	copy(space, tail)
	msg, _ = r.Router.Logs.Groups.Of([]byte("news")).Append(msg, 1, func(int) bool { return false })
	defer r.Messages.Release(msg)
	return regexp.MustCompile(`[0-9a-f]{16}`).ReplaceAll(r.Messages.Tail(msg), []byte(groupPos))
}

func writeNumbered(out *bytes.Buffer, name string, head wire.Frame, tail []byte) {
	head.Seq, head.Epoch = 1, "k3x9"
	fmt.Fprintf(out, "%s %s%s\n", name, wire.AppendDataHead(nil, &head), tail)
}

func writeMessages(t *testing.T, out *bytes.Buffer) {
	f := func(name string, head wire.Frame, tail []byte) { writeNumbered(out, name, head, tail) }
	const labelled = `{"group":"news","id":"m1","event":"typing","from":"bob","except":"k3x9/3.1f20.2","data":{"n":1}}`
	f("broadcast", wire.Frame{}, tailOf(t, `{"data":null}`))
	f("user", wire.Frame{Pos: 4}, tailOf(t, `{"user":"ann","id":"m1","data":7}`))
	f("author", wire.Frame{}, tailOf(t, `{"group":"news","from":"ann","data":8}`))
	f("numeric-author", wire.Frame{}, tailOf(t, `{"user":"ann","from":"42","data":9}`))
	f("escapes", wire.Frame{}, tailOf(t, `{"user":"a\"\\","id":"\u00e9","from":"é\"","data":[1,`+"\n"+`"\n"]}`))
	f("frame-as-data", wire.Frame{}, tailOf(t, `{"data":{"type":"gap","from":1,"count":3,"pos":"x-9","user":"ann"}}`))
	f("labels", wire.Frame{}, tailOf(t, labelled))
	f("logged", wire.Frame{}, logged(t, tailOf(t, labelled)))
	f("stored", wire.Frame{Pos: 4, Stored: 1 << 52, Groups: 70, Came: 60, Owner: 12345}, tailOf(t, `{"user":"ann","class":"stored","ack_timeout":"1500ms","data":"text"}`))
	line := store.Message{Group: true, Seq: 70, Time: 1798000000000, Data: tailOf(t, `{"group":"news","class":"stored","data":1}`)}
	f("stored-group", wire.Frame{Pos: 4, Stored: 60, Groups: 70}, line.AppendTail(nil))
	f("last-value", wire.Frame{}, parse(t, `{"group":"news","id":"m2","data":true}`).RetainedTail())
	f("last-value-labels", wire.Frame{}, parse(t, labelled).RetainedTail())
}

func writeRoomFrames(t *testing.T, out *bytes.Buffer) {
	f := func(name string, frame message.Frame) {
		frame.Group = "news"
		writeNumbered(out, name, wire.Frame{}, frame.Tail())
	}
	info := json.RawMessage(`{"name":"Ann"}`)
	members := []message.Member{{User: "ann", Info: info}, {User: "bob"}}
	f("join", message.Frame{Type: message.TypeJoin, User: "ann", Info: info})
	f("join-update", message.Frame{Type: message.TypeJoin, User: "ann", Info: info, Update: true})
	f("leave", message.Frame{Type: message.TypeLeave, User: "ann"})
	f("members", message.Frame{Type: message.TypeMembers, Members: members})
	f("members-part", message.Frame{Type: message.TypeMembers, Members: members, Again: true, Append: true, More: true})
	f("members-crowded", message.Frame{Type: message.TypeMembers, Members: []message.Member{}, Crowded: true})
	f("no-last", message.Frame{Type: message.TypeNoLast})
	writeNumbered(out, "deleted", wire.Frame{}, store.Deleted{Group: "news", ID: "m1", Upto: 1798000005000}.Write().Data)
	writeNumbered(out, "deleted-without-id", wire.Frame{}, store.Deleted{User: "ann", StoreSeq: 70, Time: 1798000000000, Upto: 1798000005000}.Write().Data)
	writeNumbered(out, "deleted-all", wire.Frame{}, store.Deleted{Group: "news", All: true, Upto: 1798000005000}.Write().Data)
	chunk := parse(t, `{"group":"news","id":"a1","data":"more"}`)
	chunk.Chunk = message.Chunk{IsFrame: true, Number: 2, Append: true, Done: true, Incomplete: true}
	writeNumbered(out, "chunk", wire.Frame{}, chunk.AppendTail(nil, nil))
	edit := store.Message{Group: true, Time: 1798000004000, Data: deletion.EditTail(tailOf(t, `{"group":"news","id":"m1","data":2}`), 1798000000000, 70)}
	writeNumbered(out, "replaced", wire.Frame{}, edit.AppendTail(nil))
	stored := store.Message{Seq: 1 << 52, Data: tailOf(t, `{"group":"news","id":"m1","from":"bob","data":1}`)}
	page := &store.Batch{Messages: []store.Message{stored}, More: true, Missed: true}
	writeNumbered(out, "history", wire.Frame{}, rooms.HistoryTail(json.RawMessage("7"), "news", page, 1024, false))
}

func writeControlFrames(out *bytes.Buffer) {
	f := func(name string, e protocol.Event) {
		_, _, frame := native.Control(e)
		fmt.Fprintf(out, "%s %s\n", name, frame)
	}
	ref := json.RawMessage("7")
	f("hello", protocol.Hello{Conn: "0.1.1", Epoch: "k3x9", Heartbeat: 25 * time.Second})
	f("hello-resumed", protocol.Hello{Conn: "0.1.1", Epoch: "k3x9", Heartbeat: 25 * time.Second, TTLMS: 3600_000, RetryMS: 500, Pos: "k3x9-3", Subscribed: []bool{true, false},
		Refused: map[string][]int{"forbidden": {1}}, User: "ann", Incomplete: true, AllPositions: true, Sample: "5c1d9e02.8f3a61b7"})
	f("gap-overflow", protocol.Dropped{From: 5, To: 9, Count: 4, Reason: push.DropOverflow.String()})
	f("gap-last-seq", protocol.Dropped{From: 1<<32 - 1, To: 1<<32 - 1, Count: 1, Reason: push.DropTTL.String()})
	f("gap-replay", protocol.Gap{After: "k3x9-1", Pos: "k3x9-3"})
	f("gap-no-position", protocol.Gap{})
	f("gap-group", protocol.GroupGap{Reason: "replay", Group: "news", GroupPos: groupPos})
	f("gap-group-refused", protocol.GroupGap{Reason: "forbidden", Group: "news"})
	f("position", protocol.GroupPosition{Group: "news", GroupPos: groupPos, Pos: "k3x9-3"})
	f("ping", protocol.Ping{})
	f("ping-interval", protocol.Ping{Heartbeat: 37500 * time.Millisecond, Pos: "k3x9-3"})
	f("ping-incomplete", protocol.Ping{Incomplete: true})
	f("drain", protocol.Drain{After: 1200 * time.Millisecond, URLs: []string{"wss://b.example/connect"}})
	f("ok", protocol.OK{Ref: ref})
	f("ok-login", protocol.OK{Ref: ref, TTLMS: 60_000, Lost: protocol.Lost{Users: []string{"bob"}, Groups: []string{"news", strings.Repeat("g", 1000)}}})
	f("error", protocol.Refused{Ref: ref, Code: "forbidden", Message: "the token does not allow this group"})
	f("error-no-ref", protocol.Refused{Code: "bad_json", Message: "the message is not a JSON object"})
	f("pong", protocol.Pong{Ref: ref})
	fmt.Fprintf(out, "close %s\n", wire.CloseJSON(nil, push.CloseDrain))
}
