package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

// A node may crash CrashesMax times in CrashWindow before that counts as a crash loop.
const (
	CrashesMax  = 2
	CrashWindow = 15 * time.Minute
)

const (
	// Good clients connect once and bad clients keep retrying, so most requests can fail on a healthy
	// node. A problem must therefore also affect this many clients, and this share of the connections.
	affectedMin      = 10
	affectedShareMin = 0.05
	// A fleet spreads the affected clients over its nodes, so fewer suffice on each, if they are a larger share.
	spreadMin      = 3
	spreadShareMin = 0.1

	connectRefusedMax  = 2.0 / 3 // a client that renews its expired token fails half of its requests
	requestsRefusedMax = 0.25
	loopingShareMax    = 0.25
	fastLoopSessions   = 5 // for each client in 10 to 20 s, which no change of pages or networks explains
	lateShareMax       = 0.25
)

// representative reports whether the node's traffic says something about its users.
func representative(s *pushdapi.Stats) bool {
	return !s.Shadow && s.State != "draining" && len(s.SilentLoop) == 0
}

func refusedShare(o *pushdapi.Outcome) float64 {
	return float64(o.Refused) / float64(max(o.Refused+o.Succeeded, 1))
}

// describeOutcomes lists the applications for which fault returns a message, each with its top reason.
func describeOutcomes(s *pushdapi.Stats, request string, fault func(*pushdapi.Outcome) string) string {
	var found []string
	for _, o := range s.Outcomes {
		if o.Request != request || o.Refused == 0 || !representative(s) {
			continue
		}
		if text := fault(&o); text != "" {
			found = append(found, fmt.Sprintf("%s%s (mostly %q, last from %s)%s", when(o.App != "", "%s: ", o.App), text, o.Reason, o.Source, explain(request, o.Reason, o.Detail)))
		}
	}
	return Names(found)
}

// refusing finds the applications for which more than shareMax of the requests are refused.
func refusing(request string, shareMax float64) func(s, _ *pushdapi.Stats) string {
	return func(s, _ *pushdapi.Stats) string {
		return describeOutcomes(s, request, func(o *pushdapi.Outcome) string {
			clients := affected(s, o)
			shedding := o.Reason == push.CloseTLSBusy.String() && refusedShare(o) > requestsRefusedMax // never the client's fault
			return when((shedding || refusedShare(o) > shareMax) && refusesMany(s, o, affectedShareMin),
				"%s of %s requests are refused for about %s", units.Percent(100*refusedShare(o)), request, units.Plural(clients, "client"))
		})
	}
}

// affected estimates the refused clients. Behind a proxy, o.Clients counts all clients without a user as one.
func affected(s *pushdapi.Stats, o *pushdapi.Outcome) int64 { return max(o.Clients, lockedOut(s, o)) }

// lockedOut returns the connections that the node has lost, if they are the majority, nobody gets in, and there are
// enough failures to be their attempts.
func lockedOut(s *pushdapi.Stats, o *pushdapi.Outcome) int64 {
	open := s.Connections.Total - s.Connections.Handshaking
	lost := s.ConnectionsPeak - open
	if lost > open && int64(o.Refused) >= lost/2 && !admitsClients(s) {
		return lost
	}
	return 0
}

// requestsInvalid ignores the number of addresses, of which scanners have many.
func requestsInvalid(s, _ *pushdapi.Stats) string {
	return describeOutcomes(s, pushdapi.RequestInvalid, func(o *pushdapi.Outcome) string {
		lost := lockedOut(s, o)
		return when(lost >= nodeMin(s) && handshakesFailing(s, nil) == "",
			"%s have left, and new connections bring no valid request; check the clients' URL and the proxy", units.Plural(lost, "client"))
	})
}

func admitsClients(s *pushdapi.Stats) bool {
	const rateMin = 0.01 // the 1 s rate falls below this some seconds after the last success
	return slices.ContainsFunc(s.Outcomes, func(o pushdapi.Outcome) bool {
		return o.Request == pushdapi.RequestConnect && o.Rate.S1-o.RefusedRate.S1 > rateMin
	})
}

func handshakesFailing(s, _ *pushdapi.Stats) string {
	return describeOutcomes(s, pushdapi.RequestTLS, func(o *pushdapi.Outcome) string {
		// Scanners try odd algorithms and hang up, so that alone means nothing on a node that has never had clients.
		plausible := o.Reason != "left" && o.Reason != "no_match" || s.ConnectionsPeak >= o.Clients
		clients := affected(s, o)
		return when(plausible && refusedShare(o) > connectRefusedMax && refusesMany(s, o, affectedShareMin),
			"%s of TLS handshakes fail for about %s; check the certificates and their chain", units.Percent(100*refusedShare(o)), units.Plural(clients, "client"))
	})
}

// apiHandshakesFailing cannot count clients, because there are few back ends. It requires that publishing has stopped.
func apiHandshakesFailing(s, _ *pushdapi.Stats) string {
	return describeOutcomes(s, pushdapi.RequestAPITLS, func(o *pushdapi.Outcome) string {
		stopped := s.Totals.Published > 0 && s.Published.S1 <= s.Published.S100/10
		return when(stopped && o.Reason == "refused" && oftenRefused(o), "publishing has stopped, and callers reject the certificate of --api-tls-cert")
	})
}

// clientsBlocked finds a block that is too wide. A block is taken to be intended if it lets other clients in, and has
// not cost the node many of its users.
func clientsBlocked(s, _ *pushdapi.Stats) string {
	return describeOutcomes(s, pushdapi.RequestBlocked, func(o *pushdapi.Outcome) string {
		clients := affected(s, o)
		const check = "check conns.allow, conns.deny, bans and the PROXY settings"
		if !admitsClients(s) && refusesMany(s, o, requestsRefusedMax) {
			return fmt.Sprintf("about %s are blocked and none gets in; %s", units.Plural(clients, "client"), check)
		}
		open := s.Connections.Total - s.Connections.Handshaking
		if affectsMany(s, o.Users, open, requestsRefusedMax) { // new clients can hide the loss
			return fmt.Sprintf("about %s are blocked; %s", units.Plural(o.Users, "user"), check)
		}
		return when(refusesMany(s, o, spreadShareMin) && affectsMany(s, s.ConnectionsPeak-open, s.ConnectionsPeak, spreadShareMin),
			"about %s are blocked, and connections fell from %s to %s; %s", units.Plural(clients, "client"), units.Count(s.ConnectionsPeak), units.Count(open), check)
	})
}

func reconnectLoop(s, _ *pushdapi.Stats) string {
	return describeOutcomes(s, pushdapi.RequestLoop, func(o *pushdapi.Outcome) string {
		share := loopingShareMax
		if int64(o.Refused) >= fastLoopSessions*o.Clients {
			share = affectedShareMin
		}
		return when(affectsMany(s, o.Clients, connectionsOf(s, o.App), share), "about %s keep reconnecting, because their connections close within seconds", units.Plural(o.Clients, "client"))
	})
}

// onlyAFew reports whether some clients are affected, but too small a share to blame the node.
func onlyAFew(clients int64, s *pushdapi.Stats) bool {
	share := affectedShareMin
	if clients < spreadMin {
		share = lateShareMax
	}
	return clients > 0 && float64(clients) <= share*float64(s.Connections.Total)
}

// dropsAreIsolated reports whether queues drop for a few clients only, which are not much of any application either.
func dropsAreIsolated(s *pushdapi.Stats) bool {
	clients := s.LosingPeak
	return onlyAFew(clients, s) && !slices.ContainsFunc(s.Outcomes, func(o pushdapi.Outcome) bool {
		return o.Request == pushdapi.RequestDeliver && oftenRefused(&o) && affectsMany(s, clients, connectionsOf(s, o.App), lateShareMax)
	})
}

// nodeMin is one node's part of affectedMin.
func nodeMin(s *pushdapi.Stats) int64 { return int64(max(spreadMin, affectedMin/(len(s.Links)+1))) }

func affectsMany(s *pushdapi.Stats, clients, connections int64, share float64) bool {
	if clients < affectedMin {
		share = max(share, spreadShareMin)
	}
	return clients >= nodeMin(s) && float64(clients) > share*float64(connections)
}

// refusesMany does not count a few bare addresses, because a scanner visits every node.
func refusesMany(s *pushdapi.Stats, o *pushdapi.Outcome, share float64) bool {
	clients := affected(s, o)
	if clients < affectedMin {
		clients = max(o.Users, lockedOut(s, o))
	}
	return affectsMany(s, clients, connectionsOf(s, o.App), share)
}

func originRefused(s, _ *pushdapi.Stats) string {
	return describeOutcomes(s, pushdapi.RequestCORS, func(o *pushdapi.Outcome) string {
		return when(refusesMany(s, o, affectedShareMin), "browsers discard the responses for about %s, because --cors-allow-origins lacks the origin of their page", units.Plural(affected(s, o), "client"))
	})
}

// packetLoss also looks at all connections, because a few clients on bad networks may be the only busy ones.
func packetLoss(s, _ *pushdapi.Stats) string {
	p := s.PacketLoss
	if !representative(s) || !affectsMany(s, p.Lossy, max(p.Sampled, min(s.Connections.Total, 4*affectedMin)), lateShareMax) {
		return ""
	}
	if 2*p.Stuck > p.Lossy {
		return fmt.Sprintf("full-size packets do not reach %d of %d sampled clients, which suggests an MTU hole; allow ICMP or clamp the TCP MSS", p.Stuck, p.Sampled)
	}
	return fmt.Sprintf("packet loss delays the messages of %d of %d sampled clients; check the network and firewalls between them and the node", p.Lossy, p.Sampled)
}

// connectionsOf returns the connections of an application, or all of them for an unknown application.
func connectionsOf(s *pushdapi.Stats, app string) int64 {
	for i := range s.Apps {
		if s.Apps[i].Name == app {
			return s.Apps[i].Connections
		}
	}
	return s.Connections.Total
}

func clientsLate(s, _ *pushdapi.Stats) string {
	late, all := s.Queued.Late, s.Connections.Total
	return when(affectsMany(s, late, all, lateShareMax), "%s of %s are more than 1 s behind; %s", units.Count(late), units.Plural(all, "client"), whyClientsLate(s))
}

func crashLoop(s, _ *pushdapi.Stats) string {
	if s.Crashes >= CrashesMax && s.OOMKills > 0 {
		return fmt.Sprintf("crashed or was killed %d times in %g minutes, and probably ran out of memory (%s on the machine in between); raise the memory limit of %s",
			s.Crashes, CrashWindow.Minutes(), units.Plural(s.OOMKills, "OOM kill"), units.Bytes(s.MemoryLimit.MaxBytes))
	}
	return when(s.Crashes > CrashesMax, "crashed or was killed %d times in %g minutes, and lost its clients each time; check its log and the OOM killer", s.Crashes, CrashWindow.Minutes())
}

// memoryLow ignores a machine that other programs have filled, because the OOM killer picks the largest process.
func memoryLow(s, _ *pushdapi.Stats) string {
	m := s.MemoryLimit
	return when(nearlyAll(m.UsedBytes, m.MaxBytes) && s.Memory.RSSBytes > m.UsedBytes/4,
		"%s of %s of memory is used; raise the limit or add a node before the process is killed", units.Bytes(m.UsedBytes), units.Bytes(m.MaxBytes))
}
