package nodeconfig

import (
	"net/netip"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/settings"
)

// Key declares one start setting.
type Key = settings.Key[Settings]

// Keys returns all start settings, in the order of the help.
func Keys() []Key {
	return slices.Concat(clientKeys(), authKeys(), tlsKeys(), nodeKeys(), apiKeys(), keeperKeys(), fleetKeys(), eventsKeys(),
		settings.LogKeys(func(c *Settings) *string { return &c.LogLevel }, func(c *Settings) *string { return &c.LogFormat }))
}

// LiveKeys returns the names that the item "settings" can have. None is a secret or names a file.
func LiveKeys() (names []string) {
	for _, k := range Keys() {
		if k.Live {
			names = append(names, k.Name)
		}
	}
	return names
}

// Find returns the declaration with a name, or nil.
func Find(name string) *Key {
	for _, k := range Keys() {
		if k.Name == name {
			return &k
		}
	}
	return nil
}

func clientKeys() []Key {
	return settings.Group("Clients", []Key{
		{Name: "listen", Default: "127.0.0.1:7400", Live: true, Arg: "IP:PORT", Help: `address on which to listen for clients; ":7400" listens on all interfaces; repeatable`,
			Value: settings.Addrs(func(c *Settings) *[]string { return &c.Listen })},
		{Name: "listen_proxy", Live: true, Arg: "IP:PORT", Help: "address on which to listen for clients that connect through a proxy using the PROXY protocol; repeatable",
			Value: settings.Addrs(func(c *Settings) *[]string { return &c.ListenProxy })},
		{Name: "advertise", Arg: "URL", Help: "public URL of this node, such as https://gw-1.example. Clients are given this URL by GET /v1/dispatch and when another node is drained; repeatable",
			Value: settings.Hosts(func(c *Settings) *[]string { return &c.Advertise })},
		{Name: "share_port", Help: "let other pushd processes of the same user listen on the same client addresses. The connections are divided among the processes. Processes with the same keepers form a fleet, so you can publish to any of them",
			Value: settings.Toggle(func(c *Settings) *bool { return &c.SharePort })},
		{Name: "proxy_trusted", Default: "127.0.0.0/8, ::1/128", Live: true, Arg: "CIDR", Help: "proxies that are trusted to report the client's address in a PROXY header, X-Forwarded-For or Forwarded; repeatable",
			Value: settings.Prefixes(func(c *Settings) *[]netip.Prefix { return &c.ProxyTrusted })},
		{Name: "cors.allow_origins", Common: true, Live: true, Arg: "ORIGIN", Help: `origins of web pages that may use SSE, streams and long polling. With "--auth none", web pages from other origins cannot connect at all. "https://*.shop.example" allows subdomains, and "*" every origin; repeatable`,
			Value: settings.Origins(func(c *Settings) *[]string { return &c.CORSOrigins })},
		{Name: "presence.groups", Common: true, Live: true, Arg: "GROUP", Help: `groups whose members are notified when a user joins or leaves. Give a name, or a prefix such as "room:*"; repeatable`,
			Value: settings.Patterns(func(c *Settings) *[]string { return &c.Presence })},
		{Name: "pusher_apps", Item: "pusher", Arg: "FILE", Help: "serve the Pusher protocol for the applications in this TOML file. The file has one table for each such --app, with its id, key and secrets. It is reloaded when it changes",
			Value: settings.Text(func(c *Settings) *string { return &c.PusherApps })},
	})
}

func authKeys() []Key {
	return settings.Group("Client authentication", []Key{
		{Name: "auth.mode", Default: AuthNone, Common: true, Flag: "auth", Arg: "none|jwt|cert|pusher", Help: "client authentication: none (loopback only), a JSON Web Token, a TLS client certificate, or only the Pusher protocol with its own signatures",
			Value: settings.Choice(func(c *Settings) *string { return &c.Auth }, AuthNone, AuthJWT, AuthCert, AuthPusher)},
		{Name: "auth.jwt.keys", Item: "token_keys", Arg: "FILE|URL", Help: "public keys for verifying tokens. Give a file or https:// URL with a JSON Web Key Set or a map of certificates. You can also give an OpenID provider's https://…/.well-known/openid-configuration URL, or a file of PEM keys or certificates",
			Value: settings.Text(func(c *Settings) *string { return &c.JWT.Keys })},
		{Name: "auth.jwt.hs256_secret_file", Item: "token_secret", Arg: "FILE", Help: "shared secret of HS256 tokens, 32 bytes or more",
			Value: settings.Text(func(c *Settings) *string { return &c.JWT.HS256SecretFile })},
		{Name: "auth.jwt.ed25519_public_key_file", Item: "token_keys", Arg: "FILE", Help: "PEM public key of EdDSA tokens",
			Value: settings.Text(func(c *Settings) *string { return &c.JWT.Ed25519PublicKeyFile })},
		{Name: "auth.jwt.rs256_public_key_file", Item: "token_keys", Arg: "FILE", Help: "PEM public key of RS256 tokens",
			Value: settings.Text(func(c *Settings) *string { return &c.JWT.RS256PublicKeyFile })},
		{Name: "auth.jwt.audience", Live: true, Arg: "NAME", Help: `value that the "aud" claim of a token must have`,
			Value: settings.Text(func(c *Settings) *string { return &c.JWT.Audience })},
		{Name: "auth.jwt.audiences", Live: true, Arg: "NAME", Help: `additional values that are accepted in the "aud" claim`,
			Value: settings.Names(func(c *Settings) *[]string { return &c.JWT.Audiences })},
		{Name: "auth.jwt.claims", Common: true, Live: true, Arg: "NAME=CLAIM", Help: `read the claim NAME ("sub", "groups", "binds", "logins" or "sid") from another claim, which may be nested, as in "binds=app_metadata.channels". If CLAIM is empty, as in "groups=", the claim is ignored`,
			Value: settings.Literals(func(c *Settings) *[]string { return &c.JWT.Claims })},
		{Name: "auth.jwt.issuer", Common: true, Live: true, Arg: "NAME", Help: `value that the "iss" claim of a token must have`,
			Value: settings.Text(func(c *Settings) *string { return &c.JWT.Issuer })},
		{Name: "auth.jwt.cookie", Common: true, Live: true, Arg: "NAME", Help: "also accept the token from this cookie, but only from web pages whose origin is listed in --cors-allow-origins; off by default",
			Value: settings.Text(func(c *Settings) *string { return &c.JWT.Cookie })},
		{Name: "auth.jwt.leeway", Default: "10s", Live: true, Arg: "DURATION", Help: "allowed clock skew, at most 5m",
			Value: settings.Duration(func(c *Settings) *time.Duration { return &c.JWT.Leeway })},
	})
}

func tlsKeys() []Key {
	return settings.Group("TLS for clients", []Key{
		{Name: "listen_tls", Live: true, Arg: "IP:PORT", Help: "address on which to listen for https:// and wss:// clients; repeatable",
			Value: settings.Addrs(func(c *Settings) *[]string { return &c.ListenTLS })},
		{Name: "listen_proxy_tls", Live: true, Arg: "IP:PORT", Help: "like --listen-proxy, but for TLS connections that the proxy passes through without decrypting them; repeatable",
			Value: settings.Addrs(func(c *Settings) *[]string { return &c.ListenBoth })},
		{Name: "tls.cert", Item: "certificates", Arg: "FILE", Help: "PEM certificate with its chain, reloaded when it changes. If you give several, the node chooses by the requested server name (SNI), and uses the first if none matches",
			Value: settings.Literals(func(c *Settings) *[]string { return &c.TLS.Certs })},
		{Name: "tls.key", Item: "certificates", Arg: "FILE", Help: "PEM private key; one for each --tls-cert, in the same order",
			Value: settings.Literals(func(c *Settings) *[]string { return &c.TLS.Keys })},
		{Name: "tls.client_ca", Item: "client_ca", Arg: "FILE", Help: "PEM CA certificates for mutual TLS; a client with a valid certificate needs no token, and the certificate identifies the user",
			Value: settings.Text(func(c *Settings) *string { return &c.TLS.ClientCA })},
		{Name: "tls.ticket_secret_file", Arg: "FILE", Help: "derive the keys of TLS session tickets from this secret of at least 32 bytes (default: the nodes share random keys)",
			Value: settings.Text(func(c *Settings) *string { return &c.TLS.TicketSecret })},
	})
}

func nodeKeys() []Key {
	return settings.Group("Node", []Key{
		{Name: "private", Default: "127.0.0.1:7401", Arg: "IP:PORT", Help: "loopback address that serves the server API, health checks, /metrics and pprof. Unless --auth is none, the API needs root, the node's user or a token",
			Value: settings.Addr(func(c *Settings) *string { return &c.Private })},
		{Name: "admin_socket", Local: settings.InRuntimeDir("pushd", "admin.sock"), Arg: "PATH", Help: "unix socket for pushctl",
			Value: settings.Text(func(c *Settings) *string { return &c.AdminSocket })},
		{Name: "probe_socket", Default: "/run/pushctl-probe.sock", Arg: "PATH", Help: "unix socket of the probe service, pushctl-probe.socket",
			Value: settings.Text(func(c *Settings) *string { return &c.ProbeSocket })},
		{Name: "state_dir", Local: settings.InStateDir("pushd"), Arg: "DIR", Help: "directory for persistent data",
			Value: settings.Text(func(c *Settings) *string { return &c.StateDir })},
		{Name: "node_name", Local: settings.NamedAfterHost("pushd"), Arg: "NAME", Help: "name of this node; defaults to the host name", Sample: "gw-1",
			Value: settings.Text(func(c *Settings) *string { return &c.NodeName })},
		{Name: "apps", Common: true, Flag: "app", Arg: "NAME[=URL]", Help: `declare an application with its own metrics and runtime settings. It owns the users and groups whose names start with "NAME:". Its events are sent to URL. They are signed with the secret in the file named by --events-secret-file with ".NAME" appended; repeatable`,
			Value: settings.Literals(func(c *Settings) *[]string { return &c.Apps })},
		{Name: "loops", Arg: "N", Help: "number of event loops; 0 starts one per core, or fewer if a CPU quota applies",
			Value: settings.Int(func(c *Settings) *int { return &c.Loops })},
		{Name: "unshare_files", Help: "give each event loop its own file descriptor table, so that the node can hold more connections than the open-file limit allows",
			Value: settings.Toggle(func(c *Settings) *bool { return &c.UnshareFiles })},
		{Name: "shadow", Help: "accept only mirrored traffic (pushctl tee); do not join a fleet or send anything to other systems",
			Value: settings.Toggle(func(c *Settings) *bool { return &c.Shadow })},
		{Name: "drill", Help: "send no webhooks and test no public URLs, because the node tests a backup (pushctl init --restore --drill)",
			Value: settings.Toggle(func(c *Settings) *bool { return &c.Drill })},
	})
}

func apiKeys() []Key {
	return settings.Group("For other machines", []Key{
		{Name: "api.listen", Flag: "api", Arg: "IP:PORT", Help: `address at which other machines reach the server API and run pushctl commands, using a token. ":7403" listens on all interfaces, which requires TLS; off by default`,
			Value: settings.Addr(func(c *Settings) *string { return &c.API.Listen })},
		{Name: "api.advertise", Arg: "HOST:PORT", Help: "address that other machines use, if different from --api; the certificate must contain this name",
			Value: settings.Host(func(c *Settings) *string { return &c.API.Advertise })},
		{Name: "api.tls_cert", Arg: "FILE", Help: "PEM certificate of the API, reloaded when it changes",
			Value: settings.Text(func(c *Settings) *string { return &c.API.Cert })},
		{Name: "api.tls_key", Arg: "FILE", Help: "PEM private key of that certificate",
			Value: settings.Text(func(c *Settings) *string { return &c.API.Key })},
		{Name: "api.tokens_file", Arg: "FILE", Help: `file of API tokens for a node that runs with "--keeper off", reloaded when it changes. Nodes that have keepers get their tokens from the keepers`,
			Value: settings.Text(func(c *Settings) *string { return &c.API.TokensFile })},
		{Name: "api.on_client_port", Common: true, Live: true, Help: "also serve the API for back ends on the client addresses. Every request needs an API token or a Pusher signature, except GET /, /up and /ready. Routes for operators are not served there. Without TLS, API tokens are accepted only from this machine, --proxy-trusted and the knob conns.allow_plain",
			Value: settings.Toggle(func(c *Settings) *bool { return &c.API.OnClientPort })},
		{Name: "health", Arg: "IP:PORT", Help: "address for /healthz, /readyz and /metrics, without authentication; off by default",
			Value: settings.Addr(func(c *Settings) *string { return &c.Health })},
		{Name: "hosts", Flag: "host", Arg: "NAME", Help: "additional DNS name that --private accepts, besides IP addresses and local names; repeatable",
			Value: settings.Hosts(func(c *Settings) *[]string { return &c.Hosts })},
	})
}

func keeperKeys() []Key {
	return settings.Group("Keepers (the control plane that stores runtime settings)", []Key{
		{Name: "keeper", Arg: "ADDR", Help: `address of a keeper, as HOST:PORT or a socket path; repeatable. By default, pushd runs an embedded keeper. With "off", it uses no keeper`,
			Value: settings.Hosts(func(c *Settings) *[]string { return &c.Keeper.Addresses })},
		{Name: "keeper_token_file", Arg: "FILE", Help: "file with this node's token for the keepers",
			Value: settings.Text(func(c *Settings) *string { return &c.Keeper.TokenFile })},
		{Name: "keeper_ca", Arg: "FILE", Help: "PEM CA certificates for verifying keepers; defaults to the system's CA certificates",
			Value: settings.Text(func(c *Settings) *string { return &c.Keeper.CA })},
		{Name: "identity_dir", Arg: "DIR", Help: `directory created by "pushctl init" or "pushctl join". The node keeps its certificate, CA file and list of keepers up to date there. It uses that list instead of --keeper`,
			Value: settings.Text(func(c *Settings) *string { return &c.Keeper.IdentityDir })},
		{Name: "labels", Flag: "label", Arg: "NAME=VALUE", Help: `label of this node, such as "app=shop". You can apply runtime settings to all nodes that have a label; repeatable`,
			Value: settings.List(func(c *Settings) *[]string { return &c.Keeper.Labels })},
		{Name: "require_config", Arg: "ITEM", Help: `get this configuration item, such as "certificates", from the keepers instead of local files (see "pushctl config"). The node is not ready until it has received the item; repeatable`,
			Value: settings.List(func(c *Settings) *[]string { return &c.Keeper.Require })},
		{Name: "keeper_api", Default: "127.0.0.1:7410", Arg: "IP:PORT", Help: "API address of the embedded keeper; loopback only",
			Value: settings.Addr(func(c *Settings) *string { return &c.Keeper.API })},
		{Name: "keeper_raft", Default: "127.0.0.1:7411", Arg: "IP:PORT", Help: "Raft address of the embedded keeper; loopback only",
			Value: settings.Addr(func(c *Settings) *string { return &c.Keeper.Raft })},
		{Name: "keeper_socket", Arg: "PATH", Help: "unix socket of the embedded keeper; defaults to keeper.sock next to the admin socket",
			Value: settings.Text(func(c *Settings) *string { return &c.Keeper.Socket })},
	})
}

func fleetKeys() []Key {
	return settings.Group("Other nodes", []Key{
		{Name: "fleet", Arg: "IP:PORT", Help: `address on which to listen for other nodes. The default is port 7405 on the local address that is used to reach the keepers. If that port is in use, the node logs a warning and picks a port from 7500 upwards. With "off", the node does not join a fleet`,
			Value: settings.Text(func(c *Settings) *string { return &c.Fleet.Listen })},
		{Name: "fleet_advertise", Arg: "HOST[:PORT]", Help: "address that other nodes use, if different from --fleet, for example behind NAT. If you set this flag without --fleet, the node listens on all interfaces",
			Value: settings.Host(func(c *Settings) *string { return &c.Fleet.Advertise })},
		{Name: "fleet_replica", Arg: "IP:PORT", Help: "address for the other replicas of the store; defaults to port 7406 on the IP address of --fleet",
			Value: settings.Text(func(c *Settings) *string { return &c.Fleet.Replica })},
		{Name: "fleet_replica_advertise", Arg: "HOST[:PORT]", Help: "address that the other replicas use; defaults to the host of --fleet-advertise",
			Value: settings.Host(func(c *Settings) *string { return &c.Fleet.ReplicaAdvertise })},
		{Name: "nats", Arg: "URL", Help: "external NATS servers for traffic between nodes and for stored messages. Give a comma-separated list of URLs such as nats://USER:PASSWORD@HOST:4222. By default, pushd runs an embedded NATS server",
			Value: settings.Host(func(c *Settings) *string { return &c.Fleet.NATS })},
		{Name: "nats_creds", Arg: "FILE", Help: "credentials file (JWT and seed) for the external NATS, read for each connection",
			Value: settings.Text(func(c *Settings) *string { return &c.Fleet.NATSCredentials })},
		{Name: "nats_tls_ca", Arg: "FILE", Help: "PEM CA certificates of the external NATS; defaults to the system's CA certificates",
			Value: settings.Text(func(c *Settings) *string { return &c.Fleet.NATSCA })},
		{Name: "nats_tls_cert", Arg: "FILE", Help: "PEM client certificate for the external NATS, read for each connection",
			Value: settings.Text(func(c *Settings) *string { return &c.Fleet.NATSCert })},
		{Name: "nats_tls_key", Arg: "FILE", Help: "PEM private key of that certificate",
			Value: settings.Text(func(c *Settings) *string { return &c.Fleet.NATSKey })},
		{Name: "fleet_name", Common: true, Arg: "NAME", Help: "name that identifies this fleet's stored messages on an external NATS; needed if all keepers and nodes can lose their state at the same time",
			Value: settings.Text(func(c *Settings) *string { return &c.Fleet.Name })},
		{Name: "inbox", Arg: "N", Help: "keep a replica of the offline message store on this node: 1 for the only replica, 3 for one of three replicas, 0 for no replica",
			Value: settings.Int(func(c *Settings) *int { return &c.Fleet.Inbox })},
		{Name: "shard", Arg: "NAME", Help: `shard of the message store that this node's replica belongs to (see "pushctl shards add"). Requires --inbox; defaults to the main shard`,
			Value: settings.Text(func(c *Settings) *string { return &c.Fleet.Shard })},
		{Name: "inbox_sync", Arg: "DURATION", Help: `how often stored messages are synced to disk. With 0s, each message is synced before it is confirmed, and concurrent messages share a sync. With a longer time, a power failure can destroy the confirmed messages of that time`,
			Value: settings.Duration(func(c *Settings) *time.Duration { return &c.Fleet.Sync })},
		{Name: "inbox_nodes", Arg: "NAME", Help: "apply --inbox only on the nodes with these names, so that all nodes can have the same flags; repeatable",
			Value: settings.List(func(c *Settings) *[]string { return &c.InboxNodes })},
	})
}

func eventsKeys() []Key {
	return settings.Group("Events to a back end", []Key{
		{Name: "events.url", Item: "webhook", Common: true, Arg: "URL", Help: "URL of the back end that receives presence events and messages from clients. They are sent as signed POST requests (Standard Webhooks), or published to NATS if the URL is nats://HOST/SUBJECT; off by default",
			Value: settings.Text(func(c *Settings) *string { return &c.Events.URL })},
		{Name: "events.secret_file", Arg: "FILE", Help: "file with the secret (whsec_…) for signing webhooks, reloaded when it changes. During a rotation, put each secret on its own line",
			Value: settings.Text(func(c *Settings) *string { return &c.Events.SecretFile })},
		{Name: "events.headers_file", Arg: "FILE", Help: `file with further HTTP headers for --events-url, one "Name: value" on each line, reloaded when it changes`,
			Value: settings.Text(func(c *Settings) *string { return &c.Events.HeadersFile })},
		{Name: "events.fleet", Live: true, Help: `also send the events "fleet.user.online" and "fleet.user.offline", which report a user's presence across all nodes. Set this flag on every node`,
			Value: settings.Toggle(func(c *Settings) *bool { return &c.Events.Fleet })},
	})
}
