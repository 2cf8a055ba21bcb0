package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/certstate"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// when returns the message if the condition holds, and "" otherwise.
func when(condition bool, format string, args ...any) string {
	if !condition {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

func nearlyAll(used, limit int64) bool {
	return limit > 0 && float64(used) > UsedShareMax*float64(limit)
}

// rate is the growth of a counter per second. It counts at least one window, so that a single
// event just after a start is not a high rate.
func rate(now, then uint64, s, before *pushdapi.Stats) float64 {
	return growth(now, then) / max(window, s.At.Sub(before.At)).Seconds()
}

func growth(now, then uint64) float64 { return float64(now - min(now, then)) }

// Names lists up to three names, and counts the rest.
func Names(all []string) string {
	if len(all) > 4 {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:3], ", "), len(all)-3)
	}
	return strings.Join(all, ", ")
}

func loopSilent(s, _ *pushdapi.Stats) string {
	if s.ClosingSeconds > 0 {
		return fmt.Sprintf("the node closed its event loops %s ago, but has not finished stopping", units.Seconds(s.ClosingSeconds))
	}
	return when(len(s.SilentLoop) > 0, "%s did not respond, so its clients get nothing and its metrics are missing", units.Plural(len(s.SilentLoop), "event loop"))
}

func descriptorsLow(s, before *pushdapi.Stats) string {
	p := &s.Process
	if before != nil && s.Totals.AcceptErrors >= before.Totals.AcceptErrors+acceptErrorsMax {
		return fmt.Sprintf("cannot accept connections for lack of file descriptors (the limit is %s) or kernel memory; raise LimitNOFILE", units.Count(p.FDMax))
	}
	return when(nearlyAll(p.FDs, p.FDMax), "%s of %s file descriptors are used; raise LimitNOFILE before new clients are refused", units.Count(p.FDs), units.Count(p.FDMax))
}

func connectionsFull(s, _ *pushdapi.Stats) string {
	c := &s.Connections
	advice := "raise conns.max or add a node"
	if fds := s.Process.FDMax; fds > 0 && c.Max >= fds*3/4 { // a node keeps up to a quarter for itself
		advice = fmt.Sprintf("the cause is the limit of %s file descriptors: raise LimitNOFILE", units.Count(fds))
	}
	return when(c.Max > 0 && c.Total >= c.Max, "the limit of %s is reached, so new clients are refused; %s", units.Plural(c.Max, "connection"), advice)
}

func messageMemoryLow(s, _ *pushdapi.Stats) string {
	m := &s.Memory
	return when(nearlyAll(m.MessageBytes, m.MessageBytesMax), "queued messages use %s of %s; messages are dropped at that limit", units.Bytes(m.MessageBytes), units.Bytes(m.MessageBytesMax))
}

// streamBehind covers a delay that no latency shows, because the lines wait before the node reads them.
func streamBehind(s, _ *pushdapi.Stats) string {
	return when(s.StreamBusyPercent >= streamBusyMax, "a publish stream keeps the node busy for %s of the time, so its further lines wait; publish less, or check the CPU and the store",
		units.Percent(s.StreamBusyPercent))
}

func dedupShort(s, _ *pushdapi.Stats) string {
	return when(s.DedupShortSeconds > 0, "the node remembers some message IDs for only %s, so a later retry is delivered twice; raise dedup.entries_max and restart the node, or add nodes",
		units.Seconds(s.DedupShortSeconds))
}

func stalled(s, _ *pushdapi.Stats) string {
	p := &s.Process
	return when(p.StandstillPercent >= 100*StallShareMax || p.StandstillMax >= stallMax.Seconds(),
		"the process did not run for %s of the time, and for up to %s at once, which delays messages", units.Percent(p.StandstillPercent), units.Seconds(p.StandstillMax))
}

func cpuThrottled(s, _ *pushdapi.Stats) string {
	return when(s.ExhaustedQuota > 0, "the process is throttled by its CPU quota of %s of a core, which delays messages; raise CPUQuota or the container's CPU limit", units.Percent(100*s.ExhaustedQuota))
}

func cpuShort(s, _ *pushdapi.Stats) string {
	return when(s.Process.SchedP99 > SchedulerMax.Seconds(), "goroutines wait %s for a CPU, which delays messages", units.Seconds(s.Process.SchedP99))
}

func handshakeBacklog(s, _ *pushdapi.Stats) string {
	if s.TLS == nil {
		return ""
	}
	return when(s.TLS.Waiting >= handshakeQueueMax, "%s waiting for a TLS handshake; handshakes complete at %s", units.Plural(s.TLS.Waiting, "client"), units.Rate(s.TLS.Handshakes.S10))
}

func linkDown(s, _ *pushdapi.Stats) string {
	var down, indirect []string
	for i := range s.Links {
		if l := &s.Links[i]; !l.Carries() {
			down = append(down, l.Node)
		} else if l.Silent {
			indirect = append(indirect, l.Node)
		}
	}
	if len(down) == 0 {
		return when(len(indirect) > 0, "cannot reach %s directly, so messages take a detour through another node, and fleet-wide requests are incomplete", Names(indirect))
	}
	return "cannot reach " + Names(down) + ", so clients there miss the messages that pass through this node"
}

func linkSlow(s, _ *pushdapi.Stats) string {
	var peers []string
	longest := 0.0
	for i := range s.Links {
		if l := &s.Links[i]; !l.Silent && l.WaitSeconds > linkWaitMax.Seconds() {
			peers, longest = append(peers, l.Node), max(longest, l.WaitSeconds)
		}
	}
	return when(len(peers) > 0, "messages to %s wait up to %s on the link", Names(peers), units.Seconds(longest))
}

func flooding(s, _ *pushdapi.Stats) string {
	if s.Partitions == nil {
		return ""
	}
	return when(s.Partitions.Flooded > 0, "sends the messages of %s to nodes that have no recipient, because the nodes disagree on the member list",
		units.Plural(s.Partitions.Flooded, "partition"))
}

// IntendedDrops are the reasons for a drop that indicate no fault.
func IntendedDrops() []string { return []string{"coalesced", "duplicate", "gone", "draining"} }

// QueueDrops are the reasons for a drop that a slow client causes while it is connected.
func QueueDrops() []string { return []string{"overflow", "ttl", "disconnect"} }

// DropsCommand returns the command that shows the cause of the most frequent unintended drops.
// pushctl top --by drops lists only the drops that an open connection has counted.
func DropsCommand(byReason map[string]uint64) string {
	most := ""
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		if byReason[reason] > byReason[most] && !slices.Contains(IntendedDrops(), reason) {
			most = reason
		}
	}
	switch most {
	case "unreachable", "link_full", "inbox_full":
		return "pushctl stats"
	case "store":
		return "pushctl store"
	case "memory":
		return "pushctl top --by bytes"
	case "closed", "disconnect":
		return "pushctl closed"
	case "oversize":
		return "pushctl knob explain message.bytes_max"
	}
	return "pushctl top --by drops"
}

// arrivesLate finds messages that keep reaching the node late, through the store or over links. The
// single burst after an upgrade or an election does not count.
func arrivesLate(stored bool) func(s, _ *pushdapi.Stats) string {
	return func(s, _ *pushdapi.Stats) string {
		d := s.Delay
		if d == nil || (d.Stage == pushdapi.StageStore) != stored || d.ForSeconds < lateFor.Seconds() || d.AgoSeconds > lateFor.Seconds() {
			return ""
		}
		return when(min(s.Latency.P99, 2*d.Seconds) > LatencyMax.Seconds(), "messages take up to %s (p99) to reach their socket, and wait %s%s", units.Seconds(s.Latency.P99), d.Where(),
			when(d.Stage == pushdapi.StageLink, "; check for packet loss and CPU shortage on both hosts"))
	}
}

func backEndFailing(s, _ *pushdapi.Stats) string {
	for _, e := range s.BackEnds() {
		if e.Failing != "" {
			return fmt.Sprintf("%s is not accepting events (%s); %s queued", e.To, e.Failing, units.Count(e.Queued))
		}
	}
	return ""
}

func backEndSlow(s, _ *pushdapi.Stats) string {
	for _, e := range s.BackEnds() {
		if e.Failing == "" && e.WaitSeconds > eventWaitMax.Seconds() {
			return fmt.Sprintf("%s is %s behind, with %s queued", e.To, units.Seconds(e.WaitSeconds), units.Plural(e.Queued, "event"))
		}
	}
	return ""
}

func tokenKeysFailing(s, _ *pushdapi.Stats) string {
	return when(len(s.Auth.Failing) > 0, "cannot load the keys for client tokens, so the old keys stay in use: %s", strings.Join(s.Auth.Failing, "; "))
}

func proxiedWithoutAuth(s, _ *pushdapi.Stats) string {
	age := s.Auth.ProxiedSeconds
	return when(age > 0 && age < proxiedFor.Seconds(), "clients that come through a proxy are refused, because the node runs with --auth none; set --auth jwt")
}

func tokensWithoutIAT(s, _ *pushdapi.Stats) string {
	return when(s.Auth.WithoutIAT > 0, "accepted %s without the claim iat, so a revocation would also refuse a user's new tokens; add iat where you sign tokens",
		units.Plural(s.Auth.WithoutIAT, "client token"))
}

// clientCertificate names the certificate of the client listener, also if it is a configuration item.
const clientCertificate = "--tls-cert"

// CertificatesOf returns all certificates that a node serves.
func CertificatesOf(s *pushdapi.Stats) []certstate.Certificate {
	if s.TLS == nil || s.TLS.Expires.IsZero() { // without a certificate, the node reports config_missing
		return s.Certificates
	}
	return append([]certstate.Certificate{{Flag: clientCertificate, Expires: s.TLS.Expires, Failing: s.TLS.Failing, LastQuarter: s.TLS.LastQuarter}}, s.Certificates...)
}

// certificateCheck returns the message if a certificate has a problem at the time now.
type certificateCheck func(c *certstate.Certificate, now time.Time) string

func expired(c *certstate.Certificate, now time.Time) string {
	return when(!c.Expires.After(now), "the certificate of %s expired at %s, so new connections fail; %s", c.Flag, c.Expires.UTC().Format("2006-01-02 15:04 MST"), renewalAdvice(c))
}

func expiring(c *certstate.Certificate, now time.Time) string {
	left := c.Expires.Sub(now)
	renewsLater := now.Before(c.LastQuarter) && !c.EndsWithCA // a short life is normal, unless the CA's end has cut it
	return when(left > 0 && left < CertificateDays*24*time.Hour && !renewsLater, "the certificate of %s expires on %s; %s", c.Flag, c.Expires.UTC().Format(time.DateOnly), renewalAdvice(c))
}

func renewalAdvice(c *certstate.Certificate) string {
	if c.EndsWithCA {
		return "the fleet's CA ends at the same time: run pushctl rotate ca --ca-cert FILE --ca-key FILE"
	}
	if c.Flag == clientCertificate {
		return "replace the file, or run pushctl config set certificates if the keepers distribute it"
	}
	return "replace the file"
}

func refused(c *certstate.Certificate, _ time.Time) string {
	return when(c.Failing != "", "cannot load the new certificate of %s, so the old one stays in use: %s", c.Flag, c.Failing)
}

func checkCertificates(all []certstate.Certificate, now time.Time, checks ...certificateCheck) string {
	var found []string
	for i := range all {
		for _, check := range checks {
			if message := check(&all[i], now); message != "" {
				found = append(found, message)
			}
		}
	}
	return strings.Join(found, "; ")
}

func onCertificates(check certificateCheck) func(s, _ *pushdapi.Stats) string {
	return func(s, _ *pushdapi.Stats) string { return checkCertificates(CertificatesOf(s), s.At, check) }
}

const problemKeeperLost = "keeper_lost"

// keeperLostAfter is longer than an election takes.
const keeperLostAfter = 10 * time.Second

func keeperLost(s, _ *pushdapi.Stats) string {
	f := &s.Follow
	follows := f.Mode == pushdapi.FollowKeepers || f.Mode == pushdapi.FollowEmbedded
	return when(follows && !f.Connected && f.Since > keeperLostAfter.Seconds(), "no session with the keepers, so changes to knobs, tokens and nodes do not arrive%s",
		when(f.Error != "", ": %s", f.Error))
}

func knobDrift(s, _ *pushdapi.Stats) string {
	var knobs []string
	for _, d := range s.Follow.Drift {
		knobs = append(knobs, d.Knob)
	}
	return when(len(knobs) > 0, "knobs differ from the keepers' values (%s)", Names(knobs))
}

func drainForgotten(s, _ *pushdapi.Stats) string {
	return when(s.DrainedSeconds > drainMax.Seconds(), "drained %s ago and still not accepting clients", units.Seconds(s.DrainedSeconds))
}

func teeForgotten(s, _ *pushdapi.Stats) string {
	if s.Tap == nil || !s.Tap.Active {
		return ""
	}
	age := s.At.Sub(s.Tap.Since)
	return when(age > TeeMax, "traffic has been mirrored for %s", units.Seconds(age.Seconds()))
}
