package impact

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// adviceFor says what to look at when requests are refused with an error code. The text continues a message.
func adviceFor(request, reason string) string {
	text := advice[request+" "+reason]
	if effectOf(request).stated {
		text = cmp.Or(text, advice[request])
	} else if request != pushdapi.RequestClose {
		text = cmp.Or(text, advice[reason])
	}
	if text == "" {
		return ""
	}
	return "; " + text
}

// isSymptom reports whether a reason is mostly the effect of a problem in the fleet.
func isSymptom(reason string) bool {
	return slices.Contains([]string{"store", "busy", "memory", "keys", "tls_busy", "max_conns", "gone", "handshake_timeout", "retention", "no_uplink", "replay", "group_log", "fleet"}, reason)
}

// explain prefers the node's own error message to advice, which has to guess among the causes of a code.
func explain(request, reason, detail string) string {
	if detail == "" {
		return adviceFor(request, reason)
	}
	if effectOf(request).stated {
		return "; " + detail + adviceFor(request, reason)
	}
	quote := fmt.Sprintf("; the latest error is %.200q", detail)
	if reason == "claims" || request == pushdapi.RequestPublish || request == pushdapi.RequestCommand {
		return quote
	}
	return quote + adviceFor(request, reason)
}

// advice is keyed by an error code, or by a request and an error code.
var advice = map[string]string{
	"connect signature":              "the tokens are signed with a key that the nodes lack: compare the login service's key with the fleet's token keys",
	"signature":                      "the back end signs with a wrong secret: compare its key and secret with the application's",
	"expired":                        "the tokens have expired when they arrive: check the login service's clock, the tokens' lifetime, and that clients fetch new ones",
	"algorithm":                      "the nodes have no key for the tokens' algorithm: compare the login service's algorithm with the fleet's token keys",
	"claims":                         "a claim is missing or wrong: check the tokens' subject, audience, issuer and times",
	"malformed":                      "the token is missing or is not a JWT: check the login service, and that the proxy forwards the query and the Authorization header",
	"keys":                           "the nodes cannot fetch the signing keys: check the URL of the key set",
	"certificate":                    "client certificates are missing or not accepted: check them against the client CA",
	"connect busy":                   "more clients have arrived than the nodes could log in at once: add CPU or nodes if their return takes too long",
	"connect cross_origin":           "the page's origin is not allowed: add it to the allowed origins",
	"address":                        "one address has too many connections: check the conns.* knobs, and that the proxy passes on the clients' addresses",
	"unknown_app":                    "clients use an app key that no application has: compare the front end's key with the application's",
	"app_full":                       "the application is at its connection limit: raise the knob app.NAME.conns_max",
	"max_conns":                      "the node is full: raise conns.max or add a node",
	"denied":                         "an address list keeps them out: check the knobs conns.deny and conns.allow, and pushctl config get deny",
	"barred":                         "a back end has banned these users: check its bans",
	"subscribe forbidden":            "the tokens do not allow these groups: check the binds claim, and groups.public for public channels",
	"command forbidden":              "the tokens do not allow this command: check their claims",
	"group":                          "a limit or a ban keeps the clients out of the group: check conn.groups_max and the groups.* knobs",
	"command rate":                   "clients publish too fast: check client_publish.rate_max",
	"command busy":                   "the back end, the store or the node is overloaded: check pushctl stats",
	"login":                          "new tokens are refused on open connections: check the login service",
	"no_uplink":                      "no webhook takes the clients' messages: check --events-url",
	"no_inbox":                       "the fleet has no store: check --inbox",
	"bad_json":                       invalidCommands,
	"command bad_field":              invalidCommands,
	"missing_field":                  invalidCommands,
	"unknown_type":                   invalidCommands,
	"binary":                         invalidCommands,
	"close kicked":                   "a back end or an operator keeps disconnecting users: check the callers of the kick API",
	"close heartbeat":                "clients do not answer pings in time: check the heartbeat.* knobs, the network and the latest release of the clients",
	"close expired":                  "tokens expire on open connections: check their lifetime, and that clients renew them",
	"close sessions":                 "users have too many connections: check user.sessions_max",
	"close oversize":                 "clients send too large messages: check read.message_bytes_max",
	"close read_rate":                "clients send too fast: check read.rate_max",
	"close slow":                     "clients read too slowly: check the queue.* and slow.* knobs",
	"resume replay":                  "the replay buffers have overflowed: check the replay.* knobs",
	"resume group_log":               "the replay logs of their groups lack them: check the replay.* knobs",
	"resume fleet":                   "messages may have been lost between the nodes: check the links and the timeline",
	"delay paced":                    "group messages and broadcasts exceed broadcast.rate_max: raise that knob, or publish fewer",
	"resume retention":               "the store no longer has them, which is expected after it was restored or replaced; otherwise check the inbox.* knobs",
	"inbox.messages_max":             "these users' inboxes are full (the figures are from a sample): raise that knob, and check that the clients acknowledge",
	"inbox.tries_max":                "clients receive them repeatedly and never acknowledge them: check that they send ack",
	"publish token":                  "the API token is unknown, revoked or expired: give the back end a valid one",
	"publish scope":                  "the API token may not address these names: compare its rights with the back end's requests",
	"publish app_rate":               "the application publishes too fast: check the knob app.NAME.publish_rate_max",
	"tls_busy":                       "the node is overloaded and sheds TLS handshakes: add CPU or nodes, or raise reconnect.spread",
	"publish oversize":               "the messages are too large: compare them with message.bytes_max",
	"publish busy":                   "the node is overloaded: check pushctl stats",
	"tls refused":                    "clients reject the certificate: check its name, dates and chain with pushctl check URL",
	"tls left":                       "clients give up during the handshake: check the certificate, the MTU and the tls.* knobs",
	"api_tls refused":                "back ends reject the certificate of the API listener: check their CA file",
	"api_tls left":                   "back ends give up during the handshake: check their CA file, and the MTU",
	"cors cross_origin":              "the page's origin is not allowed: add it to --cors-allow-origins",
	"proxy":                          "check the PROXY settings of the load balancer, and proxy_trusted",
	"invalid handshake_timeout":      "requests do not arrive in time: check the network, the proxy and handshake.timeout",
	"slow_login slow":                slowLogins,
	"slow_login abandoned":           slowLogins,
	"slow_publish abandoned":         "requests stop halfway: check the network and the MTU between the back ends and the nodes",
	"slow_publish upload":            "requests crawl in: check the network between the back ends and the nodes",
	"slow_publish response":          "the node waits for other nodes, the store or a CPU",
	"deliver overflow":               "the queues are full: check the queue.* knobs, the size and rate of the messages, and whether the clients read",
	"deliver ttl":                    "messages expire in the queues: check their ttl, and whether the clients read",
	"deliver disconnect":             "the queues are full: check the queue.* knobs, and whether the clients read",
	"unacked timeout":                "they get the messages again at each connect: check whether the handlers of the latest release of the clients throw or hang",
	"delay queue":                    "they wait on the client's node: check whether the clients read, write.coalesce_delay and the CPU",
	"delay transit":                  "they are late when they reach the client's node: unless the back end is late, check the links, the store, and how long its requests take to arrive",
	"delay repeated":                 "clients keep returning with the same position, so the messages written to them do not arrive: check whether a proxy buffers responses, with pushctl check URL",
	"late ping":                      "they answer pings late: check the latest release of the clients, and the proxy and network in front of the nodes",
	"late socket":                    "they acknowledge data late: the network from the nodes to the proxy or clients is too slow, or the clients read too slowly",
	"late poll":                      "they pause between their long polls: check the latest release of the clients, and the proxy in front of the nodes",
	"lost link_full":                 "a link between nodes is too slow",
	"lost memory":                    "the message memory is full: check memory.message_bytes_max",
	"resume replay.ttl":              "that knob is too short to cover a reconnect, so every returning user gets a gap and counts, even if no message was missed",
	"resume poll":                    "group messages or broadcasts are published between two long polls: let the clients resume their groups with ?subscribe=GROUP@GPOS",
	"test login":                     "look at DNS, the load balancer and the certificate",
	"test connect":                   "check the firewall",
	"client_token":                   "check the service that issues the tokens",
	"client_connect":                 "check DNS, the firewall, the load balancer and the certificate",
	"client_connect csp":             "the page's Content-Security-Policy forbids the gateway: add its https: and wss: addresses to connect-src",
	"client_subscribe":               "check the service that issues the subscription tokens",
	"client_handler":                 "compare the latest messages with what that release of the clients expects",
	"unverified":                     "to count these users, set reportUrl in the clients, and forward the reports with the user's name",
	"unverified signature":           strangers,
	"unverified algorithm":           strangers,
	"unverified claims":              strangers,
	"late_publish":                   "the delay begins before the gateway: check the back end's queue and workers, and its clock",
	"unhandled timeout":              "the messages arrive, but the application does not finish them: check what its handler waits for, and the latest release of the clients",
	"reconnect connecting":           "attempts to connect fail for seconds: check DNS, the load balancer and whether an address flaps",
	"reconnect new_client":           "a page keeps creating new clients, which skip the messages in between: create one client, outside the code that renders",
	"client_misdirected wrong_fleet": "the clients connect to another fleet than their back end uses: compare the URLs of both",
	"client_misdirected wrong_user":  "the tokens belong to other users than the sessions: check whether the token's response is cached, and how both spell the names",
	"publish store":                  "the store does not take the messages: check pushctl store",
}

const strangers = "these tokens are invalid here: they may belong to another installation, or to new users if the login service has changed"

const slowLogins = "see in pushctl stats whether logins were queued; otherwise check the network between the clients and the nodes, the tls.* knobs, and the URL of the signing keys"

const invalidCommands = "the requests are invalid: check the latest release of their sender"
