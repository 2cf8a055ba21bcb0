//go:build integration

package integration

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client/backend"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

const (
	tokenSecret = "a secret of the tests, long enough\n"
	hookKey     = "0123456789abcdef0123456789abcdef"
	hookSecret  = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n"
	otherSecret = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
)

func secretFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// connect runs a client until the test ends.
func connect(t *testing.T, url string, o client.Options) *client.Client {
	c := client.New(url, o)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { c.Run(t.Context()) })
	return c
}

func TestNodeAcceptsTokensAndItsWebhooksVerify(t *testing.T) {
	ups := make(chan backend.Event, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		hook, err := backend.VerifyWebhook(otherSecret+hookSecret, r.Header, body)
		if err != nil || hook.ID == "" || hook.Epoch == "" {
			t.Errorf("%+v, %v", hook, err)
		}
		for _, e := range hook.Events {
			if e.Type == "up" {
				ups <- e
			}
		}
	}))
	t.Cleanup(server.Close)
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile = "jwt", secretFile(t, tokenSecret)
		c.Events.URL, c.Events.SecretFile = server.URL, secretFile(t, hookSecret)
	})
	as := func(binds ...string) *client.Client {
		return connect(t, "http://"+n.Client()+"/connect", client.Options{Token: func(context.Context) (string, error) {
			return backend.SignToken([]byte(tokenSecret), backend.Claims{User: "ann", TTL: time.Hour, Binds: binds})
		}})
	}
	if e, ok := errors.AsType[*client.Error](as().Bind(t.Context(), "room:1")); !ok || e.Code != "forbidden" {
		t.Errorf("a token without Binds got %v", e)
	}
	c := as("room:*")
	if err := errors.Join(c.Bind(t.Context(), "room:1"), c.Up(t.Context(), "é")); err != nil {
		t.Fatal(err)
	}
	if e := <-ups; e.User != "ann" || string(e.Data) != `"é"` {
		t.Errorf("got %+v", e)
	}
}

func TestAPI(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox, c.Advertise = 1, []string{"ws://127.0.0.1:1"} })
	ctx, node := t.Context(), "http://"+n.PrivateAddr()
	api := backend.NewAPI(node, publish.Options{})
	check := func(got any, err error, good bool) {
		t.Helper()
		if err != nil || !good {
			t.Fatalf("%+v, %v", got, err)
		}
	}
	const user, group = "..", "a/b c"
	for _, m := range []publish.Message{{User: "bob"}, {Group: group}} {
		m.Class, m.Data, m.ID = "stored", 1, "first"
		result, err := publish.New([]string{node}, publish.Options{}).Send(ctx, m)
		check(result, err, result.Stored == 1)
	}
	messages, err := api.UserMessages(ctx, "bob", 0)
	check(messages, err, len(messages.Messages) == 1 && string(messages.Messages[0].Data) == "1")
	backlog, err := api.Backlog(ctx, 5)
	check(backlog, err, backlog.Waiting == 1 && len(backlog.Top) == 1 && backlog.Top[0].User == "bob")
	history, err := api.MessageHistory(ctx, "first")
	check(history, err, len(history.Nodes) == 1 && slices.ContainsFunc(history.Nodes[0].Events, func(s backend.Step) bool { return s.Group == group }))
	history, err = api.UserHistory(ctx, "bob")
	check(history, err, len(history.Nodes) == 1 && len(history.Nodes[0].Events) > 0 && history.Nodes[0].Events[0].ID == "first")
	messages, err = api.GroupMessages(ctx, group, 0)
	check(messages, err, len(messages.Messages) == 1)
	messages, err = api.GroupMessages(ctx, group, messages.Messages[0].Seq)
	check(messages, err, len(messages.Messages) == 0)
	groups, err := api.Follow(ctx, "bob", group)
	check(groups, err, slices.Equal(groups, []string{group}))
	groups, err = api.Follows(ctx, "bob")
	check(groups, err, len(groups) == 1)
	groups, err = api.Unfollow(ctx, "bob", group)
	check(groups, err, len(groups) == 0)

	check(nil, connect(t, "http://"+n.Client()+"/connect?user="+user, client.Options{}).Bind(ctx, "g"), true)
	state, err := api.User(ctx, user)
	check(state, err, state.Online && len(state.Sessions)+state.Unanswered == 1)
	moved, err := api.AddMember(ctx, group, user)
	check(moved, err, moved.Connections+moved.Unanswered == 1)
	members, err := api.Members(ctx, "g", "")
	check(members, err, slices.Equal(members.Members, []backend.Member{{User: user, Connections: 1}}))
	result, err := api.Broadcast(ctx, publish.Message{Group: "g", Data: 1, TTL: time.Minute})
	check(result, err, result.Delivered+result.Pending == 1)
	moved, err = api.RemoveMember(ctx, group, user)
	check(moved, err, moved.Connections+moved.Unanswered == 1)
	kicked, err := api.Kick(ctx, user)
	check(kicked, err, kicked.Kicked+kicked.Unanswered == 1)
	_, err = api.Ban(ctx, user, time.Hour)
	check(nil, err, true)
	state, err = api.User(ctx, user)
	check(state, err, state.BarredSeconds > 0)
	urls, err := api.Dispatch(ctx, "bob")
	check(urls, err, len(urls) == 1)

	users := make([]string, 1000)
	for i := range users {
		users[i] = strconv.Itoa(i)
	}
	job, err := api.StartJob(ctx, publish.Message{ID: "sale", Users: users, Data: 1}, 1)
	check(job, err, job.ID == "sale")
	job, err = api.ChangeJob(ctx, "sale", backend.JobChange{State: "cancelled"})
	check(job, err, true)
	job, err = api.Job(ctx, "sale")
	check(job, err, job.State == "cancelled")
	jobs, err := api.Jobs(ctx)
	check(jobs, err, len(jobs) == 1)
	job, err = api.StartJob(ctx, publish.Message{Users: []string{}, Data: 1}, 1)
	check(job, err, job.Users == 0)
	_, err = api.Job(ctx, "unknown")
	_, refused := errors.AsType[*publish.Error](err)
	check(err, nil, refused)
	_, err = api.User(ctx, "")
	check(err, nil, err != nil)
}
