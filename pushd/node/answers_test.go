//go:build integration

package node_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func chunkOf(id string, number int, text string) pushdapi.Send {
	data, _ := json.Marshal(text)
	return pushdapi.Send{Group: "chat", ID: id, Append: true, Chunk: number, Data: data}
}

func lastChunkOf(id string, number int, text string) pushdapi.Send {
	s := chunkOf(id, number, text)
	s.Done = true
	return s
}

// sendChunk expects the code of a refusal, or "".
func sendChunk(t *testing.T, n *testnode.Node, s pushdapi.Send, wantCode string) {
	t.Helper()
	_, err := n.API.Send(t.Context(), s)
	if refusal, _ := errors.AsType[*pushdapi.Error](err); (err == nil) != (wantCode == "") || refusal != nil && refusal.Code != wantCode {
		t.Fatalf("chunk %d of %s gives %v, want the code %q", s.Chunk, s.ID, err, wantCode)
	}
}

// skipTo reads up to a frame that has a part, and returns the frames before it.
func (r *reader) skipTo(part string) (skipped string) {
	r.t.Helper()
	for r.next(""); !strings.Contains(r.body.Text(), part); r.next("") {
		skipped += r.body.Text() + "\n"
	}
	return skipped
}

func chatHistory(t *testing.T, n *testnode.Node) string {
	h, err := n.API.GroupMessagesAfter(t.Context(), "chat", 0)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", len(h.Messages), h.Messages)
}

func TestAnAnswerIsOneStoredMessage(t *testing.T) {
	t.Parallel()
	for name, external := range map[string]bool{"embedded": false, "external NATS": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := testnode.Start(t, func(c *testnode.Config) {
				if withInbox(c); external {
					c.Fleet.NATS = testnode.StartNATS(t).URL
				}
			})
			storeToGroup(t, n, "other", "the store is open")
			early := read(t, n, "user=ann&group=chat", 0)
			first := chunkOf("a1", 0, "ha")
			first.Class, first.From = "stored", "bot"
			sendChunk(t, n, first, "")
			sendChunk(t, n, chunkOf("a1", 0, "ha"), "")
			sendChunk(t, n, chunkOf("a1", 2, "ha"), "") // a retry
			sendChunk(t, n, chunkOf("a1", 4, "?"), "answer_gap")
			early.next(`"id":"a1","group":"chat","from":"bot","type":"chunk","chunk":1,"data":"ha"}`)
			early.next(`"from":"bot","type":"chunk","chunk":2,"append":true,"data":"ha"}`)
			late := read(t, n, "user=bob&group=chat", 0)
			late.next(`"type":"chunk","chunk":2,"data":"haha"}`)
			if got := chatHistory(t, n); got != "0 []" {
				t.Errorf("an open answer is in the store: %s", got)
			}

			for range 2 {
				if r, err := n.API.Send(t.Context(), lastChunkOf("a1", 3, "\n\"ü\"")); err != nil || r.Seq == 0 {
					t.Fatalf("the last chunk gives %+v, %v", r, err)
				}
			}
			for _, r := range []*reader{early, late} {
				frames := ""
				for range 2 { // the stored message can overtake the last chunk
					r.next("")
					frames += r.body.Text()
				}
				if !strings.Contains(frames, `"chunk":3,"append":true,"done":true,"data":"\n\"ü\""}`) || !strings.Contains(frames, `"data":"haha\n\"ü\""}`) {
					t.Errorf("the answer ends with %s", frames)
				}
			}
			if got := chatHistory(t, n); !strings.HasPrefix(got, "1 ") || !strings.Contains(got, `"from":"bot"`) {
				t.Errorf("the history is %s", got)
			}
			sendChunk(t, n, chunkOf("a1", 0, "more"), "answer_ended")
			after := read(t, n, "user=cy&group=chat", 0)
			expectSend(t, n, pushdapi.Send{Group: "chat"}, pushdapi.Result{Delivered: 3})
			after.next("paid")
			early.next("paid")
		})
	}
}

func TestLimitsOfAnswers(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) { c.Knobs["answers.max"], c.Knobs["message.bytes_max"] = "2", "1KiB" })
	member := read(t, n, "user=ann&group=chat", 0)
	f := func(edit func(*pushdapi.Send), code string) {
		t.Helper()
		s := chunkOf("bad", 0, "x")
		edit(&s)
		sendChunk(t, n, s, code)
	}
	f(func(s *pushdapi.Send) { s.ID = "" }, "bad_field")
	f(func(s *pushdapi.Send) { s.Group, s.User = "", "ann" }, "bad_field")
	f(func(s *pushdapi.Send) { s.Data = []byte("1") }, "bad_field")
	f(func(s *pushdapi.Send) { s.Retain = true }, "bad_field")
	f(func(s *pushdapi.Send) { s.Append, s.Chunk = false, 1 }, "bad_field")
	f(func(s *pushdapi.Send) { s.Incomplete = true }, "bad_field")
	f(func(s *pushdapi.Send) { s.Chunk = -1 }, "bad_field")
	f(func(s *pushdapi.Send) { s.Chunk = 2 }, "answer_gap")
	f(func(s *pushdapi.Send) { s.Class = "stored" }, "no_inbox")

	long := strings.Repeat("x", 600)
	sendChunk(t, n, chunkOf("a", 1, long), "")
	sendChunk(t, n, chunkOf("b", 1, "b"), "")
	sendChunk(t, n, chunkOf("c", 1, "c"), "answers")
	sendChunk(t, n, chunkOf("a", 2, long), "oversize")
	sendChunk(t, n, pushdapi.Send{Group: "chat", ID: "a", Done: true, Incomplete: true}, "")
	member.skipTo(`"id":"a","group":"chat","incomplete":true,"data":"` + long + `"}`)
	sendChunk(t, n, chunkOf("c", 1, "c"), "")
}

func TestAnAbandonedAnswerEndsAsIncomplete(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["answers.idle_max"] = 1, "1s" })
	storeToGroup(t, n, "other", "the store is open")
	member := read(t, n, "user=ann&group=chat", 0)
	first := chunkOf("a1", 1, "half")
	first.Class = "stored"
	sendChunk(t, n, first, "")
	member.skipTo(`"done":true,"incomplete":true`)
	if got := chatHistory(t, n); !strings.Contains(got, `"incomplete":true,"data":"half"`) {
		t.Errorf("the history is %s", got)
	}
	sendChunk(t, n, lastChunkOf("a1", 2, "late"), "answer_ended")
}

// Each chunk enters at another node, and each node gets its first member midway.
func TestAnAnswerInAFleet(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c", "d")
	sendChunk(t, nodes[0], chunkOf("a1", 0, "0"), "")
	sendChunk(t, nodes[0], chunkOf("a1", 0, "1"), "")
	var members []*reader
	for _, n := range nodes {
		r := read(t, n, "user=u&group=chat", 0)
		r.skipTo(`"chunk":2,"data":"01"`)
		members = append(members, r)
	}
	for i := 2; i < 10; i++ {
		sendChunk(t, nodes[i%4], chunkOf("a1", 0, fmt.Sprint(i)), "")
		sendChunk(t, nodes[(i+1)%4], chunkOf("a1", i+1, fmt.Sprint(i)), "") // a retry elsewhere
	}
	sendChunk(t, nodes[1], lastChunkOf("a1", 0, ""), "")
	sendChunk(t, nodes[2], lastChunkOf("a1", 0, ""), "")
	if _, err := nodes[0].API.Send(t.Context(), pushdapi.Send{Group: "chat", Data: []byte(`"end"`)}); err != nil {
		t.Fatal(err)
	}
	for _, r := range members {
		frames := r.skipTo(`"data":"end"`)
		if strings.Count(frames, `"append":true`) != 9 || strings.Count(frames, `"group":"chat","data":"0123456789"}`) != 1 {
			t.Errorf("a member has got\n%s", frames)
		}
	}
}

func TestChunksInOneRequest(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	member := read(t, nodes[1], "user=u&group=chat", 0)
	for _, query := range []string{"", "?results=each"} {
		var lines bytes.Buffer
		for _, s := range []pushdapi.Send{chunkOf("x"+query, 0, "a"), chunkOf("y"+query, 1, "1"), chunkOf("x"+query, 0, "b"), lastChunkOf("x"+query, 0, "c"), lastChunkOf("y"+query, 2, "2")} {
			_ = json.NewEncoder(&lines).Encode(s)
		}
		request, _ := http.NewRequestWithContext(context.Background(), http.MethodPost, "http://"+nodes[0].PrivateAddr()+"/v1/publish"+query, &lines)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != http.StatusOK || bytes.Contains(body, []byte("error")) {
			t.Fatalf("%d %s", response.StatusCode, body)
		}
		member.skipTo(`"group":"chat","data":"abc"}`)
		member.skipTo(`"group":"chat","data":"12"}`)
	}
}

func TestADeletionEndsAnOpenAnswer(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	member := read(t, nodes[1], "user=u&group=chat", 0)
	for id, remove := range map[string]string{"deleted": `/v1/delete {"group":"chat","id":"deleted"}`, "erased": `/v1/erase {"users":["author-erased"]}`} {
		first := chunkOf(id, 1, "secret")
		first.From = "author-" + id
		sendChunk(t, nodes[0], first, "")
		member.skipTo("secret")
		path, body, _ := strings.Cut(remove, " ")
		response, err := http.Post("http://"+nodes[2].PrivateAddr()+path, "application/json", strings.NewReader(body))
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatal(response, err)
		}
		response.Body.Close()
		late := read(t, nodes[2], "user=v&group=chat", 0)
		for _, n := range nodes {
			sendChunk(t, n, lastChunkOf(id, 2, "more"), "answer_ended")
		}
		frames := member.skipTo(`"deleted":true`)
		if _, err := nodes[0].API.Send(t.Context(), pushdapi.Send{Group: "chat", Data: []byte(`"end"`)}); err != nil {
			t.Fatal(err)
		}
		if frames += late.skipTo(`"data":"end"`); strings.Contains(frames, "secret") {
			t.Errorf("after %s, members have got\n%s", path, frames)
		}
	}
}

func TestAnAnswerIsNoDuplicateOfItsPlaceholder(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, withInbox)
	waitUntilStored(t, n)
	publishText(t, n, pushdapi.Send{Group: "chat", Class: "stored", ID: "a1"}, "thinking")
	answer := lastChunkOf("a1", 1, "the answer")
	answer.Class = "stored"
	sendChunk(t, n, answer, "")
	sendChunk(t, n, answer, "")
	if got := chatHistory(t, n); strings.Count(got, "the answer") != 1 {
		t.Errorf("the history is %s", got)
	}
}

func TestAnEditWithholdsTheChunksOfAnAnswer(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, withInbox)
	waitUntilStored(t, n)
	away := read(t, n, "user=ann&group=chat&resume=1", 0)
	publishText(t, n, pushdapi.Send{Group: "chat"}, "before")
	away.skipTo("before")
	var seen struct{ Pos string }
	if err := json.Unmarshal(away.body.Bytes(), &seen); err != nil || seen.Pos == "" {
		t.Fatal(away.body.Text(), err)
	}
	for id, text := range map[string]string{"edited": "secret", "other": "harmless"} {
		first := chunkOf(id, 1, text)
		first.Class = "stored"
		sendChunk(t, n, first, "")
		sendChunk(t, n, lastChunkOf(id, 2, text), "")
	}
	publishText(t, n, pushdapi.Send{Group: "chat", ID: "edited", Replace: true}, "redacted")
	frames := read(t, n, "user=ann&group=chat&resume=1&last="+seen.Pos, 0).skipTo("redacted")
	if strings.Contains(frames, "secret") || !strings.Contains(frames, `"chunk":1,"data":"harmless"`) {
		t.Errorf("the returning member has got\n%s", frames)
	}
}

func TestANewAnswerCannotPassAsARetry(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	member := read(t, nodes[2], "user=u&group=chat", 0)
	sendChunk(t, nodes[0], chunkOf("a1", 1, "old "), "")
	sendChunk(t, nodes[0], lastChunkOf("a1", 2, "text"), "")
	member.skipTo(`"data":"old text"`)
	for _, n := range nodes {
		sendChunk(t, n, chunkOf("a1", 1, "old "), "")
		sendChunk(t, n, lastChunkOf("a1", 2, "text"), "")
		sendChunk(t, n, chunkOf("a1", 1, "new "), "answer_ended")
		sendChunk(t, n, lastChunkOf("a1", 2, "words"), "answer_ended")
	}
}

func TestAnEventSourceGetsChunksAsEventsOfTheirOwn(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(*testnode.Config) {})
	sendChunk(t, n, chunkOf("a1", 1, "so far"), "")
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Client()+"/connect?user=ann&subscribe=chat", nil)
	request.Header.Set("Accept", "text/event-stream")
	response, err := (&http.Client{Timeout: 30 * time.Second}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	expect := func(data, want string) {
		t.Helper()
		event := ""
		for lines.Scan() && !strings.Contains(lines.Text(), data) {
			if name, ok := strings.CutPrefix(lines.Text(), "event: "); ok || lines.Text() == "" {
				event = name
			}
		}
		if !strings.Contains(lines.Text(), data) || event != want {
			t.Fatalf("got %q in the event %q, want %s in %q", lines.Text(), event, data, want)
		}
	}
	expect(`"data":"so far"`, "chunk")
	sendChunk(t, n, lastChunkOf("a1", 2, "!"), "")
	expect(`"data":"!"`, "chunk")
	expect(`"data":"so far!"`, "")
}
