package node_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testnode"
)

func TestRetentionIsFleetWide(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	a := fleetMember(t, keepers, "a", 1)
	store(t, a, "ann", "1", "2", "3", "4", "5")
	b := fleetMember(t, keepers, "b", 0, func(c *testnode.Config) { c.Knobs["inbox.messages_max"], c.Knobs["inbox.trim_max"] = "1", "100" })
	limit := func(want int64) {
		t.Helper()
		b.Eventually("the limit is in force", func(s *pushdapi.Stats) bool {
			return s.Inbox != nil && s.Inbox.Ready && s.Inbox.Retention.Messages == want
		})
	}
	refused := func(txn keeperapi.Txn, text string) {
		t.Helper()
		waitFor(t, "a refusal with "+text, func() bool {
			_, err := keepers.Client().Txn(t.Context(), keeperapi.TxnRequest{Txn: txn, Ask: keeperapi.Ask{DryRun: true}})
			return err != nil && strings.Contains(err.Error(), text)
		})
	}
	limit(100)
	lower := fleet("inbox.messages_max", "2")
	refused(lower, "up to 3 of the fleet's 5")
	refused(keeperapi.Txn{Changes: lower.Changes, ForMS: 6000}, "whole fleet")
	refused(keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: "inbox.messages_max", Scope: "node=b", Value: "50"}}}, "whole fleet")
	set(t, keepers.Client(), fleet("inbox.trim_max", "3"))
	set(t, keepers.Client(), lower)
	limit(2)
}

func externalNATS(t *testing.T, o *server.Options) (*server.Server, func(*testnode.Config)) {
	t.Helper()
	o.Host, o.Port, o.NoSigs, o.NoLog, o.StoreDir, o.Username, o.Password = "127.0.0.1", -1, true, true, t.TempDir(), "gw", "made-up-word"
	s, err := server.NewServer(o.Clone())
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("NATS does not start")
	}
	return s, func(c *testnode.Config) { c.Fleet.NATS = "nats://gw:made-up-word@" + s.Addr().String() }
}

func TestSecondFleetOnOneNATSIsRefused(t *testing.T) {
	t.Parallel()
	_, on := externalNATS(t, &server.Options{JetStream: true, JetStreamMaxStore: 8 << 30})
	production := fleetMember(t, testkeeper.Start(t, 1, nil), "gw", 1, on, func(c *testnode.Config) { c.Fleet.Name = "production" })
	wantNoProblem(production)
	wantProblem(t, fleetMember(t, testkeeper.Start(t, 1, nil), "gw", 1, on), pushdapi.ProblemStoreUnavailable, "another fleet (production)", true)
	production.Stop()
	wantNoProblem(fleetMember(t, testkeeper.Start(t, 1, nil), "gw", 1, on, func(c *testnode.Config) { c.Fleet.Name = "production" }))
}

func TestLimitsOfAnExternalNATS(t *testing.T) {
	t.Parallel()
	o := &server.Options{MaxPayload: 4096}
	s, on := externalNATS(t, o)
	keepers := testkeeper.Start(t, 1, nil)
	a, b := fleetMember(t, keepers, "a", 1, on), fleetMember(t, keepers, "b", 0, on)
	wantProblem(t, a, pushdapi.ProblemStoreUnavailable, "no JetStream", true)
	wantProblem(t, a, pushdapi.ProblemNATSPayload, "from 4096", true)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, "GET", "http://"+b.Client()+"/connect?user=ann", nil)
	client, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Body.Close()
	go io.Copy(io.Discard, client.Body) // ends with ctx
	large := func() bool {
		r, err := a.API.Send(t.Context(), pushdapi.Send{User: "ann", Data: []byte(`"` + strings.Repeat("x", 20_000) + `"`)})
		return err == nil && r.Delivered == 1
	}
	waitFor(t, "a message beyond max_payload arrives", large)

	password := func(word string) {
		next := o.Clone()
		if next.Password = word; s.ReloadOptions(next) != nil {
			t.Fatal("NATS does not reload")
		}
	}
	password("other")
	wantProblem(t, a, pushdapi.ProblemNATSUnreachable, "gw:xxxxx@", true)
	seen, _ := s.Varz(nil)
	waitFor(t, "the connections are refused repeatedly", func() bool { now, _ := s.Varz(nil); return now.TotalConnections > seen.TotalConnections+25 })
	password("made-up-word")
	waitFor(t, "messages arrive again", large)
}
