//go:build integration

package msglog_test

import (
	"encoding/json"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// laggingStore imitates a replicated stream that reports position 5 as its end until it gets a replicated request.
type laggingStore struct {
	committed uint64              // the end after that request
	answer    jetstream.ErrorCode // to that request
	peer      string              // a replica other than the one that answers; the leader is "a"
}

func (s laggingStore) open(t *testing.T) *msglog.Log {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	srv, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true})
	check(err)
	srv.Start()
	t.Cleanup(srv.Shutdown)
	conn, err := nats.Connect("", nats.InProcessServer(srv), nats.Timeout(inboxtest.Timeout))
	check(err)
	t.Cleanup(conn.Close)
	info := jetstream.StreamInfo{Config: jetstream.StreamConfig{Replicas: 3}, State: jetstream.StreamState{LastSeq: 5},
		Cluster: &jetstream.ClusterInfo{Leader: "a", Replicas: []*jetstream.PeerInfo{{Name: s.peer}}}}
	_, err = conn.Subscribe("$JS.API.STREAM.>", func(m *nats.Msg) {
		var response any = info
		if m.Subject == "$JS.API.STREAM.MSG.DELETE."+streams.Messages {
			info.State.LastSeq = s.committed
			response = map[string]jetstream.APIError{"error": {ErrorCode: s.answer}}
		}
		data, _ := json.Marshal(response)
		_ = m.Respond(data)
	})
	check(err)
	client, err := streams.New(streams.Config{Conn: conn, Replicas: 3})
	check(err)
	return msglog.New(client, nil, msglog.Config{})
}

func TestOnlyAConfirmedEndIsALoss(t *testing.T) {
	const read, applied, noQuorum = 9, 10057, 10008
	for name, c := range map[string]struct {
		store laggingStore
		want  uint64 // 0 for an error
	}{
		"the leader lags":    {laggingStore{read, applied, "b"}, read},
		"there is no quorum": {laggingStore{5, noQuorum, "b"}, 0},
		"a follower answers": {laggingStore{5, applied, "a"}, 0},
		"messages were lost": {laggingStore{7, applied, "b"}, 7},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := c.store.open(t).CommonHistory(t.Context(), read); got != c.want || (err != nil) != (c.want == 0) {
				t.Errorf("CommonHistory = %d, %v; want %d", got, err, c.want)
			}
			if got, err := c.store.open(t).Reaches(read); got != (c.want == read) || (err != nil) != (c.want == 0) {
				t.Errorf("Reaches = %t, %v", got, err)
			}
		})
	}
}

func TestReplicasConfirmTheirEndWithoutChangingIt(t *testing.T) {
	t.Parallel()
	s, _, _ := inboxtest.NewReplicas(t, 8<<30, 8<<30, 8<<30)
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Streams.Replicas = 3 }, "inbox.timeout", "30s")
	end := x.Store("u", "", "1").Seq
	x.Await("a rewind", func() bool { return x.Fetch("u", int64(end+1)).Rewound })
	info, err := x.Client.LeaderInfo(t.Context(), streams.Messages)
	if err != nil || info.State.LastSeq != end || info.State.Msgs != 1 {
		t.Fatalf("got %+v, %v; want one message at %d", info, err, end)
	}
}
