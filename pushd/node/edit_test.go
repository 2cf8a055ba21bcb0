//go:build integration

package node_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func callAPI(t *testing.T, n *testnode.Node, method, path, body string) (status int, response string) {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), method, "http://"+n.PrivateAddr()+path, strings.NewReader(body))
	got, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	text, _ := io.ReadAll(got.Body)
	return got.StatusCode, string(text)
}

func TestOpenAndReturningClientsGetEditsAndDeletions(t *testing.T) {
	t.Parallel()
	inEachStore(t, 100, func(t *testing.T, n *testnode.Node) {
		const login = "user=ann&group=room&group=acme:news&resume=1"
		away := read(t, n, login, 0)
		seqs := map[string]uint64{}
		for _, m := range []pushdapi.Send{{Group: "room", ID: "a", From: "cy", Event: "said"}, {Group: "room", ID: "b"}, {Group: "room"},
			{Group: "room", ID: "c", From: "bob"}, {Group: "acme:news", ID: "d"}, {User: "ann", ID: "e"}} {
			m.Class = "stored"
			seqs[m.ID] = publishText(t, n, m, "old")
			away.next("old")
		}
		pos := away.pos()
		away.leave(n)
		open := read(t, n, login+"&last="+pos, 0)
		var frames []string
		expect := func(want string) {
			t.Helper()
			open.next(want)
			frames = append(frames, want)
		}
		publishText(t, n, pushdapi.Send{Group: "room", ID: "a", Replace: true}, "between")
		open.next("between")
		publishText(t, n, pushdapi.Send{Group: "room", ID: "a", Replace: true}, "new")
		expect(`"id":"a","group":"room","event":"said","from":"cy","replaced":true,`)
		if !strings.Contains(open.body.Text(), fmt.Sprintf(`"store_seq":%d,"edited":`, seqs["a"])) {
			t.Errorf("the edit is %s", open.body.Text())
		}
		deleteMessages(t, n, backend.Deletion{Group: "room", ID: "b"})
		expect(`"type":"deleted","group":"room","id":"b","upto":`)
		deleteMessages(t, n, backend.Deletion{Group: "room", Seq: seqs[""]})
		expect(fmt.Sprintf(`"type":"deleted","group":"room","store_seq":%d,"time":`, seqs[""]))
		if _, err := backEnd(n).Erase(t.Context(), "bob"); err != nil {
			t.Fatal(err)
		}
		expect(`"type":"deleted","group":"room","id":"c","upto":`)
		deleteMessages(t, n, backend.Deletion{Prefix: "acme:", All: true})
		expect(`"type":"deleted","group":"acme:news","all":true,"upto":`)
		publishText(t, n, pushdapi.Send{User: "ann", ID: "e", Replace: true}, "new")
		open.next(`"id":"e","user":"ann","replaced":true,`)
		open.leave(n)

		wipe(t, n) // which must not announce anything again
		publishText(t, n, pushdapi.Send{Group: "room", Class: "stored"}, "the end")
		back := read(t, n, login+"&last="+pos, 0)
		var ofGroups []string
		for ofUser := false; len(ofGroups) <= len(frames) || !ofUser; {
			back.next(`"seq":`)
			if strings.Contains(back.body.Text(), `"id":"e","user":"ann","replaced":true,`) {
				ofUser = true
			} else {
				ofGroups = append(ofGroups, back.body.Text())
			}
		}
		if !slices.EqualFunc(ofGroups, append(frames, "the end"), strings.Contains) {
			t.Errorf("the returning client gets %s", strings.Join(ofGroups, "\n"))
		}
	})
}

func TestEditsOutlastARestoreAndTheOldTextIsWiped(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func() *testnode.Node {
		n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); c.StateDir = dir })
		waitUntilStored(t, n)
		return n
	}
	n := start()
	edit := func(id string) { publishText(t, n, pushdapi.Send{Group: "room", ID: id, Replace: true}, id) }
	for _, id := range strings.Fields("a b c d e") {
		publishText(t, n, pushdapi.Send{Group: "room", Class: "stored", ID: id}, "SECRET")
	}
	if !bytes.HasPrefix(backUp(t, n), []byte("pushfleet store backup 1\n")) {
		t.Error("release 0.9.0 cannot read a backup without edits")
	}
	publishText(t, n, pushdapi.Send{Group: "room", ID: "b", Replace: true}, "SECRET too")
	edit("b")
	edit("a")
	earlier := backUp(t, n)
	edit("e")
	edit("c")
	edit("d")
	publishText(t, n, pushdapi.Send{Group: "room", Class: "stored", ID: "f"}, "f")
	want := pagesOf(t, n, pushdapi.Page{Group: "room", N: 10}, true)
	check := func(n *testnode.Node, when string) {
		t.Helper()
		for _, backward := range []bool{true, false} {
			got := pagesOf(t, n, pushdapi.Page{Group: "room", N: 2}, backward)
			if len(got) != 6 || !slices.EqualFunc(got, want, func(a, b entry) bool { return a.ID == b.ID && a.Data == a.ID && a.Time == b.Time }) {
				t.Errorf("%s, the history is %v, not %v", when, got, want)
			}
		}
	}
	whole := backUp(t, n)
	if bytes.Contains(whole, []byte("SECRET")) || !bytes.HasPrefix(whole, []byte("pushfleet store backup 2\n")) {
		t.Errorf("the backup is %q", whole)
	}
	wipe(t, n)
	if files := filesWith(t, dir, "SECRET"); len(files) > 0 {
		t.Errorf("the old text is in %q", files)
	}
	check(n, "after the wipe")
	restore(t, n, earlier)
	check(n, "after the restore of an earlier backup")
	restore(t, n, whole)
	n.Stop()
	check(start(), "after a second restore and a restart")

	n = testnode.Start(t, withInbox)
	waitUntilStored(t, n)
	restore(t, n, whole)
	edit("c")
	check(n, "in another fleet")
}

func TestEditsInRequestsAndStreams(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, withInbox)
	waitUntilStored(t, n)
	f := func(path, body string, status int, want ...string) {
		t.Helper()
		code, got := callAPI(t, n, "POST", path, body)
		if code != status || slices.ContainsFunc(want, func(part string) bool { return !strings.Contains(got, part) }) {
			t.Errorf("%s: %d %s", body, code, got)
		}
	}
	lines := func(id string) string {
		return strings.ReplaceAll(`{"group":"room","class":"stored","id":"ID","from":"ann","data":1}
{"group":"room","id":"ID","replace":true,"data":2}
{"group":"room","id":"none","replace":true,"data":3}
{"group":"room","class":"stored","data":4}`, "ID", id)
	}
	f("/v1/publish?results=each", lines("a"), 200, `{"line":2,"id":"a","delivered":0,"stored":1,"seq":`, `"not_found"`, `{"line":4,`)
	f("/v1/publish?results=refused", lines("b"), 200, `"not_found"`, `"stored":3`)
	if got := historyOf(t, n, "room"); !slices.Equal(got, []string{"2", "4", "2", "4"}) {
		t.Errorf("the history is %q", got)
	}
	f("/v1/send", `{"group":"room","replace":true,"data":1}`, 400, "needs the id")
	f("/v1/send", `{"groups":["room"],"id":"a","replace":true,"data":1}`, 400, "one user or one group")
	f("/v1/send", `{"group":"room","id":"a","replace":true,"class":"volatile","data":1}`, 400, "class stored")
	f("/v1/send", `{"group":"room","id":"a","replace":true,"ttl":5,"data":1}`, 400, "keeps its expiry")
	f("/v1/send", `{"group":"room","id":"a","replace":true,"from":"bob","data":1}`, 400, "cannot change")
	f("/v1/jobs", `{"group":"room","id":"a","replace":true,"rate":1,"data":1}`, 400, "not allowed in a job")
	f("/v1/delete", `{"group":"room","id":"a"}`, 200)
	f("/v1/send", `{"group":"room","id":"a","replace":true,"data":1}`, 404, `"not_found"`)
	f("/v1/erase", `{"user":"ann"}`, 200)
	f("/v1/send", `{"group":"room","id":"b","replace":true,"data":1}`, 404, `"not_found"`)
}

func TestEditsAndDeletionsInAShard(t *testing.T) {
	t.Parallel()
	f := startSharded(t)
	room := pushdapi.Send{Group: "eu:room"}
	for _, text := range strings.Fields("a b c d") {
		storeSoon(t, f.main, room, text)
	}
	publishText(t, f.gateway, pushdapi.Send{Group: "eu:room", ID: "b", Replace: true}, "B")
	f.move("eu:")
	c := read(t, f.gateway, "user=eu:ann&group=eu:room&resume=1", 0)
	storeSoon(t, f.gateway, room, "e")
	c.next(`"id":"e"`)
	publishText(t, f.main, pushdapi.Send{Group: "eu:room", ID: "a", Replace: true}, "A")
	c.next(`"replaced":true`)
	deleteMessages(t, f.main, backend.Deletion{Group: "eu:room", ID: "c"})
	c.next(`"type":"deleted"`)
	check := func() {
		t.Helper()
		got := pagesOf(t, f.gateway, pushdapi.Page{Group: "eu:room", N: 3}, true)
		if !slices.EqualFunc(got, strings.Fields("A B d e"), func(e entry, text string) bool { return e.Data == text }) {
			t.Errorf("the history is %v", got)
		}
	}
	check()
	backup := backUp(t, f.gateway)
	if !bytes.HasPrefix(backup, []byte("pushfleet store backup 2\n")) {
		t.Errorf("the backup begins with %.30q", backup)
	}
	restore(t, f.gateway, backup)
	f.ready(f.main, f.eu, f.gateway)
	storeSoon(t, f.gateway, pushdapi.Send{User: "eu:bob"}, "the shard is open")
	check()
}

func TestADeletedFrameIsNoMessageOfAnEventSource(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, withInbox)
	waitUntilStored(t, n)
	request, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+n.Client()+"/connect?user=ann", nil)
	request.Header.Set("Accept", "text/event-stream")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	deleteMessages(t, n, backend.Deletion{User: "ann", ID: "a"})
	var before string
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() && !strings.Contains(lines.Text(), `"type":"deleted"`) {
		before = lines.Text()
	}
	if before != "event: deleted" {
		t.Errorf("%q precedes %q", before, lines.Text())
	}
}
