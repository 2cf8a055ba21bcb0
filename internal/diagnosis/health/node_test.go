package health

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/certstate"
)

type stats = pushdapi.Stats

func noon() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

// sound returns a busy node that is close to many limits and has no problem.
func sound(name string, at time.Time) *stats {
	return &stats{Node: name, Version: "0.3.0", At: at, State: "serving", ProcessSeconds: 7200,
		Settings:     map[string]string{"--auth": "jwt"},
		Auth:         pushdapi.Auth{Mode: "jwt", Keys: 1},
		Follow:       pushdapi.Follow{Mode: pushdapi.FollowKeepers, Connected: true, Since: 7200},
		Connections:  pushdapi.Connections{Total: 999, Max: 1000},
		Process:      pushdapi.Process{FDs: 900, FDMax: 1000, StandstillPercent: 4, StandstillMax: 0.5, SchedP99: 0.09},
		Memory:       pushdapi.Memory{MessageBytes: 90, MessageBytesMax: 100},
		Latency:      pushdapi.Quantiles{P50: 0.001, P99: 0.9},
		DroppedBy:    map[string]uint64{"overflow": 5000},
		TLS:          &pushdapi.TLS{Waiting: 99, Expires: noon().AddDate(0, 0, 15)},
		Certificates: []certstate.Certificate{{Flag: "--api-tls-cert", Expires: noon().AddDate(0, 0, 60)}},
		Inbox: &pushdapi.Inbox{Ready: true, Refused: 40, DroppedBy: map[string]uint64{pushdapi.InboxDisk: 3}, Write: pushdapi.Quantiles{P50: 0.9, P99: 8},
			State: &pushdapi.StoreState{Leader: "gw-1", Bytes: 1e6, BytesMax: 4e9, Replicas: []pushdapi.ReplicaState{{Node: "gw-1", InSync: true}, {Node: "gw-2", InSync: true}, {Node: "gw-3", InSync: true}}}},
		StoreDisk: &pushdapi.StoreDisk{FreeBytes: 1 << 30, TotalBytes: 1 << 40, SyncSeconds: 0.9},
		Links:     []pushdapi.Link{{Node: "gw-1", WaitSeconds: 0.9}},
		Events:    &pushdapi.Events{To: "https://shop/events", WaitSeconds: 9},
	}
}

func codes(all []pushdapi.Problem) string {
	var codes []string
	for _, p := range all {
		codes = append(codes, p.Code)
	}
	return strings.Join(codes, " ")
}

func TestNodeRules(t *testing.T) {
	tested := map[string]bool{}
	// The fault begins one second after a sound sample, and lasts longer than the rule's Hold.
	f := func(want, text string, fault func(*stats)) {
		t.Helper()
		var m Monitor
		var s *stats
		seconds := 10
		for _, r := range Rules() {
			if r.Code == want {
				seconds = max(seconds, int(r.Hold.Seconds())+2)
			}
		}
		for second := range seconds {
			if s = sound("gw-2", noon().Add(time.Duration(second)*time.Second)); second > 0 {
				fault(s)
			}
			m.Check(s)
		}
		if got := codes(s.Problems); got != want || want != "" && !strings.Contains(s.Problems[0].Message, text) {
			t.Errorf("got %+v, want %q with %q", s.Problems, want, text)
		}
		tested[want] = true
	}
	f("", "", func(*stats) {})
	f("loop_silent", "1 event loop", func(s *stats) { s.SilentLoop = []int{0} })
	f("", "", func(s *stats) { s.Crashes = 2 })
	f("crash_loop", "3 times", func(s *stats) { s.Crashes = 3 })
	f("", "", func(s *stats) {
		s.MemoryLimit, s.Memory.RSSBytes = pushdapi.MemoryLimit{UsedBytes: 95, MaxBytes: 100}, 5
	})
	f("memory_low", "95 B of 100 B", func(s *stats) {
		s.MemoryLimit, s.Memory.RSSBytes = pushdapi.MemoryLimit{UsedBytes: 95, MaxBytes: 100}, 80
	})
	f("stream_behind", "95 %", func(s *stats) { s.StreamBusyPercent = 95 })
	f("dedup_short", "message IDs for only", func(s *stats) { s.DedupShortSeconds = 12 })
	f("", "", func(s *stats) { s.StreamBusyPercent = 70 })
	f("listener_failing", "to gw-1: timeout", func(s *stats) {
		s.Checks = []pushdapi.ListenerCheck{{By: "gw-1", Verified: noon(), Failures: 3, Error: "timeout"}}
	})
	f("", "", func(s *stats) { s.Checks = []pushdapi.ListenerCheck{{Verified: noon(), Failures: 2}, {Failures: 9}} })
	small := func(fault func(*stats)) func(*stats) { // one of three nodes
		return func(s *stats) {
			s.Links = make([]pushdapi.Link, 2)
			s.Connections.Total = 15
			fault(s)
		}
	}
	f("packet_loss", "5 of 15", small(func(s *stats) { s.PacketLoss = pushdapi.PacketLoss{Sampled: 15, Lossy: 5} }))
	f("packet_loss", "MTU", func(s *stats) { s.PacketLoss = pushdapi.PacketLoss{Sampled: 64, Lossy: 40, Stuck: 30} })
	f("", "", func(s *stats) { s.PacketLoss = pushdapi.PacketLoss{Sampled: 64, Lossy: 12} })
	f("descriptors_low", "cannot accept", func(s *stats) { s.Totals.AcceptErrors = 50 })
	f("connections_full", "1,000 file descriptors", func(s *stats) { s.Connections.Max = 750 })
	f("connections_full", "raise conns.max", func(s *stats) { s.Connections.Max = 100 })
	f("logins_unconfirmed", "gw-1", func(s *stats) { s.SilentOwner = "gw-1" })
	f("cpu_throttled", "CPU quota of 50", func(s *stats) { s.ExhaustedQuota = 0.5 })
	f("store_degraded", "too few", func(s *stats) { s.Inbox.State.Replicas[0].InSync, s.Inbox.State.Replicas[1].InSync = false, false })
	f("store_degraded", "replica port of gw-1", func(s *stats) { s.Inbox.State.Replicas[0].InSync, s.UnreachableReplicas = false, []string{"gw-1"} })
	f("backup_failed", "no space", func(s *stats) { s.Backup = pushdapi.BackupAge{FailedSeconds: 1, Error: "no space"} })
	f("backup_overdue", "no backup", func(s *stats) { s.Backup.ScheduledSeconds = 2e5 })
	f("token_expiring", "shop at noon", func(s *stats) { s.ExpiringTokens = []string{"shop at noon"} })
	f("descriptors_low", "901 of 1,000", func(s *stats) { s.Process.FDs++ })
	f("connections_full", "1,000 connections", func(s *stats) { s.Connections.Total++ })
	f("message_memory_low", "91 B of 100 B", func(s *stats) { s.Memory.MessageBytes++ })
	f("stalled", "5", func(s *stats) { s.Process.StandstillPercent = 5 })
	f("stalled", "2 s", func(s *stats) { s.Process.StandstillMax = 2 })
	f("cpu_short", "200 ms", func(s *stats) { s.Process.SchedP99 = 0.2 })
	f("", "", func(s *stats) { s.Logins = &pushdapi.Logins{Queued: 500, Rate: 2000, ExpectedSeconds: 0.25} })
	f("logins_waiting", "30 in the queue, and an unknown number who keep retrying", func(s *stats) {
		s.Logins = &pushdapi.Logins{Queued: 30, Rate: 40, ExpectedSeconds: 0.75, Partial: true}
	})
	f("logins_waiting", "9,000 users are waiting to log in, which should take about 30 s", func(s *stats) {
		s.Logins = &pushdapi.Logins{Queued: 300, Deferred: 8700, Rate: 300, ExpectedSeconds: 30}
		s.Checks = []pushdapi.ListenerCheck{{Failures: 9, Verified: noon(), Error: "check the firewall"}}
	})
	f("handshake_backlog", "1,800 clients", func(s *stats) { s.TLS.Waiting = 1800 })
	f("link_down", "gw-1", func(s *stats) { s.Links[0].Silent = true })
	f("flooding", "12 partitions", func(s *stats) { s.Partitions = &pushdapi.Partitions{Flooded: 12} })
	f("link_slow", "gw-1 wait up to 1.6 s", func(s *stats) { s.Links[0].WaitSeconds = 1.6 })
	f("backend_failing", "https://shop/events is not accepting events (500)", func(s *stats) { s.Events.Failing, s.Events.WaitSeconds = "500", 60 })
	f("backend_failing", "https://chat", func(s *stats) {
		s.Apps = []pushdapi.App{{}, {Events: &pushdapi.Events{To: "https://chat", Failing: "500"}}}
	})
	late := func(stage string, lasts float64) func(*stats) {
		return func(s *stats) {
			s.Latency.P99, s.LocalLatency = 3, &pushdapi.Quantiles{}
			s.Delay = &pushdapi.Delay{Stage: stage, From: "gw-1", To: "gw-2", Seconds: 2, ForSeconds: lasts}
		}
	}
	f("link_delays", "on the link from gw-1 to gw-2", late(pushdapi.StageLink, 5))
	f("store_delays", "3 s (p99) to reach their socket, and wait in the message store", late(pushdapi.StageStore, 5))
	f("", "", late(pushdapi.StageStore, 1))
	f("backend_slow", "11 s behind", func(s *stats) { s.Events.WaitSeconds = 11 })
	f("certificate_expiring", "expires on 2026-03-01", func(s *stats) { s.TLS.LastQuarter, s.TLS.Expires = noon().Add(-time.Hour), noon().Add(5*time.Hour) })
	f("certificate_expiring", "--tls-cert expires on 2026-03-14", func(s *stats) { s.TLS.Expires = noon().AddDate(0, 0, 13) })
	f("certificate_expired", "--tls-cert expired", func(s *stats) { s.TLS.Expires = noon() })
	f("certificate_expired", "--api-tls-cert expired", func(s *stats) { s.Certificates[0].Expires = noon() })
	f("certificate_refused", "no key", func(s *stats) { s.Certificates[0].Failing = "no key" })
	f("token_keys_failing", "404", func(s *stats) { s.Auth.Failing = []string{"jwks: 404"} })
	f("tokens_without_iat", "1 client token without the claim iat", func(s *stats) { s.Auth.WithoutIAT = 1 })
	f("proxied_without_auth", "--auth jwt", func(s *stats) { s.Auth.ProxiedSeconds = 5 })
	f("keeper_lost", "arrive: a token is needed", func(s *stats) {
		s.Follow.Connected, s.Follow.Since, s.Follow.Error = false, 11, "a token is needed"
	})
	f("keeper_lost", "no session", func(s *stats) { s.Follow.Connected, s.Follow.Since = false, 11 })
	f("", "", func(s *stats) { s.Follow.Connected, s.Follow.Since = false, 9 })
	f("", "", func(s *stats) { s.Follow = pushdapi.Follow{Mode: pushdapi.FollowOff, Since: 99} })
	f("knob_drift", "conns.max", func(s *stats) { s.Follow.Drift = []pushdapi.KnobDrift{{Knob: "conns.max"}} })
	f("drain_forgotten", "1h", func(s *stats) { s.State, s.DrainedSeconds = "draining", 3600 })
	f("", "", func(s *stats) { s.State, s.DrainedSeconds = "draining", 600 })
	f("tee_forgotten", "2h", func(s *stats) { s.Tap = &pushdapi.Tap{Active: true, Since: noon().Add(-2 * time.Hour)} })
	f("store_full", "deletes", func(s *stats) { s.Inbox.DroppedBy[pushdapi.InboxDisk]++ })
	f("store_degraded", "2 of 3 replicas are in sync (not gw-3)", func(s *stats) { s.Inbox.State.Replicas[2].InSync = false })
	f("", "", func(s *stats) { s.Inbox.State.Replicas = s.Inbox.State.Replicas[:1] })
	f("store_disk_failed", "0 B free", func(s *stats) { s.StoreDisk.Failed, s.StoreDisk.FreeBytes = true, 0 })
	f("store_disk_low", "only", func(s *stats) { s.StoreDisk.FreeBytes-- })
	f("", "", func(s *stats) { s.StoreDisk.FreeBytes, s.StoreDisk.TotalBytes = 100<<20, 1000<<20 })
	f("store_slow", "fsync", func(s *stats) { s.StoreDisk.SyncSeconds = 2 })
	f("store_slow", "median", func(s *stats) { s.Inbox.Write.P50 = 2 })
	f("store_slow", "gc.memory_limit", func(s *stats) { s.Inbox.Paced++ })
	f("store_slow", "for their stored messages", func(s *stats) { s.Inbox.ReadWaitSeconds = 6 })
	f("store_slow", "4 s", func(s *stats) { s.StaleSeconds = 4 })
	f("store_not_forwarded", "reads every stored message", func(s *stats) { s.Inbox.Stores = []pushdapi.Store{{Node: "gw-1"}} })
	f("not_stored", "3 messages of the class stored", func(s *stats) { s.Inbox, s.Totals.Unstored = nil, 3 })
	f("store_refusing", "refused", func(s *stats) { s.Inbox.Refused++ })
	f("store_unavailable", "no majority", func(s *stats) {
		s.Inbox.Ready, s.Inbox.Refused, s.Problems = false, 90, []pushdapi.Problem{{Code: pushdapi.ProblemStoreUnavailable, Message: "no majority"}}
	})
	for _, r := range Rules() {
		if r.node != nil && !tested[r.Code] {
			t.Errorf("rule %s is not tested", r.Code)
		}
	}
	f("isolated descriptors_low certificate_expired cpu_short of_a_later_release", "cut off", func(s *stats) {
		s.Process.SchedP99, s.Process.FDs, s.TLS.Expires = 1, 1000, noon()
		s.Problems = []pushdapi.Problem{{Code: "of_a_later_release", Message: "new"}, {Code: pushdapi.ProblemIsolated, Message: "cut off", NotReady: true}}
	})
}

func TestOnlyAGatewayWithAWorkingStoreNeedsAForwarder(t *testing.T) {
	stores := []pushdapi.Store{{Node: "gw-1"}}
	for name, s := range map[string]*stats{
		"forwarded":  {Node: "gw-2", Inbox: &pushdapi.Inbox{Ready: true, Stores: stores, Forwarder: "gw-1"}},
		"store node": {Node: "gw-1", Inbox: &pushdapi.Inbox{Ready: true, Stores: stores}},
		"no store":   {Node: "gw-2", Inbox: &pushdapi.Inbox{Stores: stores}},
	} {
		if message := notForwarded(s, s); message != "" {
			t.Errorf("%s: %s", name, message)
		}
	}
}

func TestProblemIsHeldBackAndKeepsItsStartTime(t *testing.T) {
	var m Monitor
	f := func(second int, silent bool, since int) {
		t.Helper()
		s := sound("gw-2", noon().Add(time.Duration(second)*time.Second))
		s.Links[0].Silent = silent
		m.Check(s)
		if reported := len(s.Problems) > 0; reported != (since > 0) || reported && s.Problems[0].Since.Sub(noon()) != time.Duration(since)*time.Second {
			t.Errorf("second %d: %+v, want a problem since second %d", second, s.Problems, since)
		}
	}
	f(1, true, 0)
	f(3, false, 0)
	f(4, true, 0)
	f(7, true, 4)
	f(90, true, 4)
	f(91, false, 0)
}

func TestCounterProblemEnds(t *testing.T) {
	var m Monitor
	for second := range 30 {
		s := sound("gw-2", noon().Add(time.Duration(second)*time.Second))
		s.Inbox.Refused += uint64(min(second, 1))
		m.Check(s)
		if got, want := len(s.Problems) > 0, second >= 1 && second < 20; got != want {
			t.Errorf("second %d: %+v", second, s.Problems)
		}
	}
}

func TestDropsLeadToACommandThatShowsThem(t *testing.T) {
	for reason, want := range map[string]string{"overflow": "pushctl top --by drops", "unreachable": "pushctl stats", "link_full": "pushctl stats",
		"store": "pushctl store", "disconnect": "pushctl closed"} {
		if got := DropsCommand(map[string]uint64{reason: 50, "coalesced": 900}); got != want {
			t.Errorf("%s: got %s, want %s", reason, got, want)
		}
	}
}

func TestStoppingIsAProblemOnlyIfItTakesTooLong(t *testing.T) {
	f := func(closingSeconds float64, want, text string) {
		t.Helper()
		s := sound("gw-2", noon())
		s.ClosingSeconds, s.SilentLoop = closingSeconds, []int{0}
		s.Problems = []pushdapi.Problem{{Code: pushdapi.ProblemStoreUnavailable, Message: "the store is not open"}}
		var m Monitor
		first := *s
		m.Check(&first)
		if Has(&first, "loop_silent") {
			t.Error("one missed answer is a problem")
		}
		s.At = s.At.Add(3 * time.Second)
		m.Check(s)
		if got := s.Problems; codes(got) != want || want != "" && !strings.Contains(got[0].Message, text) {
			t.Errorf("after %v s: %+v", closingSeconds, got)
		}
	}
	f(0, "loop_silent store_unavailable", "did not respond")
	f(0.001, "", "")
	f(14, "", "")
	f(15, "loop_silent store_unavailable", "has not finished stopping")
}

func TestShortLivedCertificateIsHealthyUntilItsLastQuarter(t *testing.T) {
	s := sound("gw-1", noon())
	s.TLS.LastQuarter, s.TLS.Expires = noon().Add(time.Hour), noon().Add(7*time.Hour)
	if message := onCertificates(expiring)(s, nil); message != "" {
		t.Error(message)
	}
	cutShort := certstate.Certificate{Expires: s.TLS.Expires, LastQuarter: s.TLS.LastQuarter, EndsWithCA: true}
	if expiring(&cutShort, noon()) == "" {
		t.Error("no warning of the end of the CA")
	}
}
