package impact

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// The codes of incidents and notices that are used outside the table of effects.
const (
	codeClientsBlocked = "clients_blocked"
	codeClientsGone    = "clients_gone"
	codeTrafficChanged = "traffic_changed"
	codeTrafficStopped = "traffic_stopped"
)

// CriticalShare is the share of an application's users or messages from which an incident is critical.
const CriticalShare = 0.25

// The shares from which a failure is an incident. Some clients always have the noisy failures.
const (
	commonShare = 0.05
	noisyShare  = 0.1
)

// effect says what one kind of failure means for users.
type effect struct {
	code     string
	text     string  // what happens to the users or requests
	counted  string  // what the nodes count
	next     string  // the command to run next
	shareMin float64 // of the users or requests; below it, a few bad clients or networks explain the failures

	// requests names what is counted if the failures have no users, and of is the kind of series with the successes.
	requests, of string

	beforeLogin bool // users who have this failure are not connected
	sudden      bool // one burst does lasting harm
	chronic     bool // many fleets always have it, so only a rise counts
	symptom     bool // see pushdapi.Incident
	stated      bool // the clients or the back end have said so, and the detail of the series is a sentence
	unproven    bool // it raises only a notice
}

// effectOf returns nil for a kind that has no incident of its own.
func effectOf(kind string) *effect {
	const connect, publish, top, closed = pushdapi.RequestConnect, pushdapi.RequestPublish, "pushctl top refusals", "pushctl closed -f"
	const slowest, reporters = "pushctl top --by handled", "pushctl top reports"
	switch kind {
	case connect:
		return &effect{code: "connects_refused", text: "cannot log in", counted: "connects are refused", next: closed, shareMin: commonShare, beforeLogin: true}
	case pushdapi.RequestTLS:
		return &effect{code: "handshakes_failing", text: "cannot connect", counted: "TLS handshakes fail", next: "pushctl closed --reason tls", shareMin: commonShare, beforeLogin: true, symptom: true}
	case pushdapi.RequestBlocked:
		return &effect{code: codeClientsBlocked, text: "are blocked", counted: "clients are blocked", next: closed, shareMin: commonShare, beforeLogin: true}
	case pushdapi.RequestInvalid:
		return &effect{code: "requests_invalid", text: "cannot connect", counted: "connections bring no valid request", next: closed, shareMin: noisyShare, beforeLogin: true}
	case pushdapi.RequestCORS:
		return &effect{code: "origin_refused", text: "are on a page that may not read the response", counted: "origins are refused", next: "pushctl status -o wide", shareMin: commonShare, beforeLogin: true}
	case pushdapi.RequestSlowLogin:
		return &effect{code: "attempts_failing", text: "have lately waited for their login or given up", counted: "logins take over 2 s", next: closed, shareMin: noisyShare, beforeLogin: true, symptom: true}
	case pushdapi.RequestSubscribe:
		return &effect{code: "subscribes_refused", text: "cannot subscribe", counted: "subscriptions are refused", next: "pushctl top --by lost", shareMin: commonShare, sudden: true}
	case pushdapi.RequestCommand:
		return &effect{code: "commands_refused", text: "cannot send messages or commands", counted: "commands are refused", next: "pushctl timeline", shareMin: commonShare}
	case pushdapi.RequestClose:
		return &effect{code: "failures_rising", text: "are disconnected", counted: "connections are closed", next: closed, shareMin: commonShare}
	case pushdapi.RequestResume:
		return &effect{code: "failures_rising", text: "miss messages when they return", counted: "replays are incomplete", next: "pushctl knob list replay", shareMin: commonShare}
	case pushdapi.RequestStore:
		return &effect{code: "failures_rising", text: "lose stored messages", counted: "unacknowledged messages are dropped", next: "pushctl inbox", chronic: true}
	case pushdapi.RequestUnacked:
		return &effect{code: "failures_rising", text: "do not acknowledge stored messages", counted: "acknowledgements are overdue", next: "pushctl inbox", shareMin: commonShare, chronic: true}
	case pushdapi.RequestDeliver:
		return &effect{code: "dropping", text: "lose messages", counted: "their queues drop messages", next: "pushctl top --by drops", shareMin: commonShare, sudden: true}
	case pushdapi.RequestIsolated:
		return &effect{code: "dropping", text: "are on a node that is cut off from the fleet", counted: "messages do not arrive", next: "pushctl nodes", sudden: true, symptom: true}
	case pushdapi.RequestDelay:
		return &effect{code: "delivery_slow", text: "get messages over 1 s late", counted: "messages wait", next: "pushctl top --by wait", shareMin: commonShare, symptom: true}
	case pushdapi.RequestLate:
		return &effect{code: "clients_late", text: "read over 1 s late", counted: "clients are over 1 s behind", next: "pushctl top --group-by client", shareMin: noisyShare, symptom: true}

	case pushdapi.RequestUnhandled:
		return &effect{code: "handlers_slow", text: "handle their messages over 3 s late", counted: "the application's handlers are behind", next: slowest, shareMin: commonShare}
	case pushdapi.RequestReconnect:
		return &effect{code: "clients_reconnecting", text: "get their messages late or never, because they keep connecting", counted: "messages wait for a connection", next: closed, shareMin: noisyShare, symptom: true}

	case pushdapi.ReportedMisdirected:
		return &effect{code: kind, text: "are logged in to another fleet or as another user", counted: "samples of the logins differ from the back end's view", next: reporters, shareMin: commonShare, beforeLogin: true, stated: true}
	case pushdapi.ReportedToken:
		return &effect{code: kind, text: "get no token", counted: "clients report failures at the stage token", next: reporters, shareMin: commonShare, beforeLogin: true, stated: true}
	case pushdapi.ReportedConnect:
		return &effect{code: kind, text: "cannot reach the gateway", counted: "clients report failures at the stage connect", next: checkURL, shareMin: commonShare, beforeLogin: true, stated: true, symptom: true}
	case pushdapi.ReportedSubscribe:
		return &effect{code: kind, text: "get no subscription token", counted: "clients report failures at the stage subscribe", next: reporters, shareMin: commonShare, sudden: true, stated: true}
	case pushdapi.ReportedHandler:
		return &effect{code: kind, text: "fail to handle their messages", counted: "clients report failures at the stage handler", next: reporters, shareMin: commonShare, sudden: true, stated: true}
	case pushdapi.RequestUnverified:
		return &effect{code: "clients_unverified", text: "may be unserved", counted: "no token or back end vouches for their names, and their attempts fail", shareMin: commonShare, sudden: true, stated: true, unproven: true}

	case pushdapi.RequestLatePublish:
		return &effect{code: "backend_late", requests: "messages", of: publish, text: "are published late", counted: "the back end is behind its events", next: "pushctl top tokens", shareMin: commonShare, stated: true}
	case publish:
		return &effect{code: "publishes_refused", requests: "messages", of: publish, text: "are refused", counted: "the server API refuses requests", next: top, shareMin: commonShare}
	case pushdapi.RequestAPITLS:
		return &effect{code: "api_handshakes_failing", requests: "messages", of: publish, text: "do not reach the server API", counted: "TLS handshakes of back ends fail", next: "pushctl timeline"}
	case pushdapi.RequestSlowPublish:
		return &effect{code: "attempts_failing", requests: "messages", of: publish, text: "are accepted late or never", counted: "publish requests hang", next: "pushctl stats", shareMin: commonShare, symptom: true}
	case kindLost:
		return &effect{code: "dropping", requests: "messages", of: kindEntry, text: "are lost", counted: "messages are dropped", next: "pushctl stats", shareMin: 0.01, symptom: true}
	case kindDiscard:
		return &effect{code: "failures_rising", requests: "stored messages", of: kindStored, text: "are deleted unread", counted: "a retention limit deletes messages", next: "pushctl knob list inbox", chronic: true}
	case pushdapi.RequestWebhook:
		return &effect{code: "webhooks_lost", requests: "events", of: kind, text: "are lost", counted: "events are dropped", next: "pushctl stats", shareMin: commonShare, symptom: true}
	case pushdapi.RequestTest:
		return &effect{code: "tests_failing", requests: "tests", of: kind, text: "fail", counted: "tests fail", next: "pushctl check", shareMin: commonShare, symptom: true}
	}
	return nil
}

// narrowed returns the effect in the words that fit one of its failures.
func (e *effect) narrowed(k key) *effect {
	e = new(*e)
	switch {
	case k.Kind == pushdapi.RequestUnverified:
		e.counted += " at the stage " + k.Part
	case k.Kind == pushdapi.RequestCommand && k.Reason == "login":
		e.text, e.counted = "cannot renew their tokens", "new tokens are refused"
	case k.Reason == pushdapi.ReconnectNewClient:
		e.symptom, e.next = false, "pushctl top users --by reconnects"
	case k.Reason == pushdapi.DelayPaced:
		e.symptom = false
	}
	return e
}

// isState reports whether the series of a kind have the users who are affected now.
func isState(kind string) bool { return slices.Contains(pushdapi.UnservedKinds(), kind) }

// isAmbiguous reports whether served clients have a failure just as often. A site that opens an EventSource on each
// page ends many short sessions without a close frame.
func isAmbiguous(k key) bool {
	return k.Kind == pushdapi.RequestClose && k.Reason == "gone"
}

// isListed reports whether the users with a failure count only once they have stayed out; see package lockout. Every
// client fails for a moment when it changes its network.
func isListed(kind string) bool {
	return kind == pushdapi.ReportedToken || kind == pushdapi.ReportedConnect || kind == pushdapi.ReportedMisdirected
}

// routine reports whether every client has a failure with this reason now and then, as when its token expires or it
// enters a tunnel. Such a failure hurts only users who keep having it.
func routine(k key) bool {
	return k.Reason == "gone" || k.Reason == "expired" || k.Reason == "heartbeat"
}

// unknownToken is traffic.UnknownToken.
const unknownToken = "(unknown)"

// subject names the requests of an effect that belong to one part.
func (e *effect) subject(kind, part string) string {
	switch {
	case kind == pushdapi.RequestTest:
		return testSubject(part)
	case part == "" || part[0] == '(':
		return e.requests
	case kind == pushdapi.RequestWebhook:
		return e.requests + " for " + part
	}
	return e.requests + " of the token " + part
}

func testSubject(part string) string {
	switch part {
	case pushdapi.TestRoute:
		return "test messages between nodes"
	case pushdapi.TestStore:
		return "test messages through the store"
	case pushdapi.TestAPI:
		return "test connections to the server API"
	}
	return "test logins through " + part
}
