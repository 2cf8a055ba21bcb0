package workkind

import "strings"

// Pushd begins the names of pushd's own functions.
const Pushd = "github.com/pushfleet/pushfleet/pushd/"

// rule gives a kind to the functions whose names begin with one of the prefixes, with or without Pushd.
type rule struct{ kind, prefixes string }

// tiers are tried in order. The first tier has causes, which own all that they call. The later tiers have the parts
// that several kinds of work share.
func tiers() [][]rule {
	return [][]rule{{
		{GC, "runtime.gcBgMarkWorker runtime.gcAssistAlloc runtime.gcDrain runtime.gcStart runtime.gcMark runtime.bgsweep runtime.bgscavenge runtime._GC"},
		{Handshakes, "crypto/tls.(*Conn).serverHandshake crypto/tls.(*Conn).handshakeContext crypto/tls.(*serverHandshake " +
			"gateway/tlsconn.(*handshake) gateway/tlsconn.(*gate)"},
		{Logins, "gateway/session/handshake. gateway/auth. gateway/admission. gateway/reactor.(*Loop).accept " +
			"gateway/session.(*Table).Open gateway/session.(*Table).release"},
		{Heartbeats, "gateway/session/heartbeat."},
		{Store, "store. store/ github.com/nats-io/nats-server/v2/server.(*fileStore) github.com/nats-io/nats-server/v2/server.(*msgBlock) " +
			"github.com/nats-io/nats-server/v2/server.(*stream) github.com/nats-io/nats-server/v2/server.(*jetStream) github.com/nats-io/nats-server/v2/server.(*raft)"},
		{Monitoring, "observe/ api/admin. gateway/tap. meter/stall. runtime/pprof."},
	}, {
		{Delivery, "gateway/session/output. gateway/session/delivery. gateway/session.(*Table).Item"},
		{Commands, "gateway/session/input."},
		{Handshakes, "gateway/tlsconn.(*Conns).finish gateway/tlsconn.(*Conns).flight gateway/tlsconn.(*Conns).begin gateway/tlsconn.(*Conns).greet"},
		{Scheduling, "gateway/reactor.(*Loop).wait"},
		{Delivery, "gateway/session.(*Table).Turn gateway/reactor.(*Loop).takeItems"},
		{Routing, "broker. broker/ cluster/ github.com/nats-io/"},
		{Requests, "api. api/ net/http."},
	}, {
		{Handshakes, "gateway/tlsconn. crypto/tls."},
		{Delivery, "gateway/session"},
		{Scheduling, "gateway/reactor. runtime.mcall runtime.schedule runtime.findRunnable runtime.park_m runtime.sysmon runtime.mstart " +
			"runtime.futex runtime.usleep runtime.netpoll runtime.exitsyscall runtime.wakep"},
	}}
}

// Of returns the kind of a stack of function names, the innermost first. Within a tier, the innermost match decides.
func Of(stack []string) string {
	for _, tier := range tiers() {
		for _, function := range stack {
			if kind := match(tier, strings.TrimPrefix(function, Pushd)); kind != "" {
				return kind
			}
		}
	}
	return Other
}

func match(tier []rule, function string) string {
	for _, r := range tier {
		for prefix := range strings.SplitSeq(r.prefixes, " ") {
			if strings.HasPrefix(function, prefix) {
				return r.kind
			}
		}
	}
	return ""
}
