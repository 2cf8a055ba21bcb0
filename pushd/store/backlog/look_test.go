//go:build integration

package backlog_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// openOnEachReplica returns a node for each of three replicas.
func openOnEachReplica(t *testing.T, configure func(*inboxtest.Config)) (nodes []*inboxtest.Node) {
	s, replicas, _ := inboxtest.NewReplicas(t, 8<<30, 8<<30, 8<<30)
	for i, replica := range replicas {
		s.ConnectTo(replica)
		nodes = append(nodes, inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
			c.Node = fmt.Sprint("node", i)
			c.Streams.Replicas = 3
			configure(c)
		}))
	}
	return nodes
}

func TestLookIncludesEveryConfirmedWrite(t *testing.T) {
	t.Run("log", func(t *testing.T) {
		t.Parallel()
		testLookAfterWrites(t, openOnEachReplica(t, func(*inboxtest.Config) {}))
	})
	t.Run("read copy", func(t *testing.T) {
		t.Parallel()
		testLookAfterWrites(t, openOnEachReplica(t, func(c *inboxtest.Config) { c.Copy.Dir = t.TempDir() }))
	})
}

// testLookAfterWrites lets each backlog grow beyond one response.
func testLookAfterWrites(t *testing.T, nodes []*inboxtest.Node) {
	const backlog = 90
	for i := range 8 * backlog {
		to, group, count := fmt.Sprint("name", i/backlog), i/backlog%2 == 1, i%backlog+1
		writer, reader := nodes[i%3], nodes[i/3%3]
		written, err := writer.Client.JS.Publish(t.Context(), streams.MessageSubject(group, []byte(to)), []byte("1"))
		if err != nil {
			t.Fatal(err)
		}
		got, err := reader.Backlog.Look(t.Context(), store.Ask{To: to, Group: group, Floor: !group, First: true})
		if err != nil {
			t.Fatal(err)
		}
		has := slices.ContainsFunc(got.Messages, func(m store.Message) bool { return m.Seq == written.Sequence })
		if got.Waiting != int64(count) || has != (count <= 64) || got.More == has {
			t.Fatalf("after message %d to %s: %d wait, the newest is listed: %v, more: %v", count, to, got.Waiting, has, got.More)
		}
	}
}

func TestReadsIncludeConfirmedFollowsAndAcknowledgements(t *testing.T) {
	t.Parallel()
	nodes := openOnEachReplica(t, func(*inboxtest.Config) {})
	for i := range 300 {
		user, writer, reader := fmt.Sprint("user", i), nodes[i%3], nodes[i/3%3]
		if _, err := writer.Follow(t.Context(), user, []string{"room"}, true); err != nil {
			t.Fatal(err)
		}
		if groups, err := reader.Following(t.Context(), user); err != nil || len(groups) != 1 {
			t.Fatalf("%s follows %q, %v", user, groups, err)
		}
		if err := writer.Acks.Raise(t.Context(), user, writer.Store(user, "", "1").Seq); err != nil {
			t.Fatal(err)
		}
		if got, err := reader.Backlog.Look(t.Context(), store.Ask{To: user, Floor: true}); err != nil || got.Waiting != 0 {
			t.Fatalf("after the acknowledgement of %s: %+v, %v", user, got, err)
		}
	}
}

func TestLookFailsWithoutAQuorum(t *testing.T) {
	t.Parallel()
	s, replicas, _ := inboxtest.NewReplicas(t, 8<<30, 8<<30, 8<<30)
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Streams.Replicas = 3 })
	x.Fill(1, func(int) string { return "ann" })
	for _, replica := range replicas[1:] {
		if err := replica.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := x.Backlog.Look(t.Context(), store.Ask{To: "ann"}); err == nil {
		t.Errorf("a replica that cannot know the newest messages has answered %+v", got)
	}
}

// external configures a node whose store is an external NATS, and that changes no limit.
func external(c *inboxtest.Config) {
	c.Streams.External = true
	c.Provision.Fleet = func() []string { return []string{"fleet"} }
	c.Provision.Authority = func(string) provision.Authority { return provision.MayNotChange }
}

func TestLimitThatWasLoweredSinceTheLastPollGivesAGap(t *testing.T) {
	f := func(name string, lower func(*jetstream.StreamConfig)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := inboxtest.OpenWith(t, inboxtest.NewServer(t), external)
			x.Fill(1, func(int) string { return "ann" })
			position := x.Last()
			x.Fill(30, func(int) string { return "ann" })
			if err := x.Client.Reconfigure(t.Context(), lower); err != nil {
				t.Fatal(err)
			}
			if got := x.Fetch("ann", int64(position)); got.Err != nil || len(got.Messages) >= 30 || !got.Missed {
				t.Errorf("got %d of 30 messages, a gap: %v, error: %v", len(got.Messages), got.Missed, got.Err)
			}
		})
	}
	f("messages", func(c *jetstream.StreamConfig) { c.MaxMsgsPerSubject = 11 })
	f("bytes", func(c *jetstream.StreamConfig) { c.MaxBytes = 500 })
}

func TestReplicasLearnOfALowerLimitBeforeAnyDeletes(t *testing.T) {
	t.Parallel()
	s, _, _ := inboxtest.NewReplicas(t, 8<<30, 8<<30, 8<<30)
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		external(c)
		c.Streams.Replicas = 3
	})
	x.Fill(30, func(int) string { return "ann" })
	var beforeDeletion *jetstream.StreamInfo
	c := inboxtest.Defaults(t, s.Connect(), "inbox.messages_max", "10", "inbox.trim_max", "100")
	c.Streams.External = true
	c.Streams.Replicas = 3
	c.Provision.Fleet = func() []string { return []string{"fleet"} }
	c.Provision.PauseWrites = func(ctx context.Context, change func(context.Context)) {
		beforeDeletion, _ = x.Client.LeaderInfo(ctx, streams.Messages)
		change(ctx)
	}
	client, err := streams.New(c.Streams)
	if err != nil {
		t.Fatal(err)
	}
	x.Await("the connection", client.Conn.IsConnected)
	if _, err := provision.New(client, c.Provision).Open(t.Context()); err != nil || beforeDeletion == nil {
		t.Fatalf("the limit was not lowered: %v", err)
	}
	if beforeDeletion.State.Msgs != 30 || !provision.CountLimitOf(beforeDeletion).Exceeded(0, 11) {
		t.Errorf("before the deletion, the leader reports %+v", beforeDeletion)
	}
}
