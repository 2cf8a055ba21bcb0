package config

import (
	"net/netip"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/settings"
)

type key = settings.Key[Config]

// The groups, in the order of the help.
const (
	groupClients = "Clients"
	groupAuth    = "Client authentication"
	groupNode    = "Node"
	groupAPI     = "For other machines"
	groupKeeper  = "Keepers (the control plane that stores runtime settings)"
	groupFleet   = "Other nodes"
	groupEvents  = "Events to a back end"
)

// keys lists every setting but the knobs, whose names the node knows.
func keys() []key {
	return slices.Concat(clientKeys(), pusherKeys(), tlsKeys(), nodeKeys(), apiKeys(), keeperKeys(), fleetKeys(), inboxNodesKeys(), eventsKeys(),
		settings.LogKeys(func(c *Config) *string { return &c.LogLevel }, func(c *Config) *string { return &c.LogFormat }))
}

func clientKeys() []key {
	return []key{
		{Name: "listen", Flag: "listen", Group: groupClients, Arg: "IP:PORT", Help: `address on which to listen for clients; ":7400" listens on all interfaces; repeatable`,
			Value: settings.Addrs(func(c *Config) *[]string { return &c.Listen })},
		{Name: "listen_proxy", Flag: "listen-proxy", Group: groupClients, Arg: "IP:PORT", Help: "address on which to listen for clients that connect through a proxy using the PROXY protocol; repeatable",
			Value: settings.Addrs(func(c *Config) *[]string { return &c.ListenProxy })},
		{Name: "advertise", Flag: "advertise", Group: groupClients, Arg: "URL", Help: "public URL of this node, such as https://gw-1.example. Clients are given this URL by GET /v1/dispatch and when another node is drained; repeatable",
			Value: settings.Hosts(func(c *Config) *[]string { return &c.Advertise })},
		{Name: "share_port", Flag: "share-port", Group: groupClients, Arg: "", Help: "let other pushd processes of the same user listen on the same client addresses. The connections are divided among the processes. Processes with the same keepers form a fleet, so you can publish to any of them",
			Value: settings.Toggle(func(c *Config) *bool { return &c.SharePort })},
		{Name: "proxy_trusted", Flag: "proxy-trusted", Group: groupClients, Arg: "CIDR", Help: "proxies that are trusted to report the client's address in a PROXY header, X-Forwarded-For or Forwarded; repeatable",
			Value: settings.Prefixes(func(c *Config) *[]netip.Prefix { return &c.ProxyTrusted })},
		{Name: "cors.allow_origins", Flag: "cors-allow-origins", Group: groupClients, Arg: "ORIGIN", Help: `origins of web pages that may use SSE, streams and long polling. With "--auth none", web pages from other origins cannot connect at all. "https://*.shop.example" allows subdomains, and "*" every origin; repeatable`,
			Value: settings.Origins(func(c *Config) *[]string { return &c.CORSOrigins })},
		{Name: "presence.groups", Flag: "presence-groups", Group: groupClients, Arg: "GROUP", Help: `groups whose members are notified when a user joins or leaves. Give a name, or a prefix such as "room:*"; repeatable`,
			Value: settings.Patterns(func(c *Config) *[]string { return &c.Presence })},
		{Name: "auth.mode", Flag: "auth", Group: groupAuth, Arg: "none|jwt|cert|pusher", Help: "client authentication: none (loopback only), a JSON Web Token, a TLS client certificate, or only the Pusher protocol with its own signatures",
			Value: settings.Choice(func(c *Config) *string { return &c.Auth }, AuthNone, AuthJWT, AuthCert, AuthPusher)},
		{Name: "auth.jwt.keys", Flag: "auth-jwt-keys", Group: groupAuth, Arg: "FILE|URL", Help: "public keys for verifying tokens. Give a file or https:// URL with a JSON Web Key Set or a map of certificates. You can also give an OpenID provider's https://…/.well-known/openid-configuration URL, or a file of PEM keys or certificates",
			Value: settings.Text(func(c *Config) *string { return &c.JWT.Keys })},
		{Name: "auth.jwt.hs256_secret_file", Flag: "auth-jwt-hs256-secret-file", Group: groupAuth, Arg: "FILE", Help: "shared secret of HS256 tokens, 32 bytes or more",
			Value: settings.Text(func(c *Config) *string { return &c.JWT.HS256SecretFile })},
		{Name: "auth.jwt.ed25519_public_key_file", Flag: "auth-jwt-ed25519-public-key-file", Group: groupAuth, Arg: "FILE", Help: "PEM public key of EdDSA tokens",
			Value: settings.Text(func(c *Config) *string { return &c.JWT.Ed25519PublicKeyFile })},
		{Name: "auth.jwt.rs256_public_key_file", Flag: "auth-jwt-rs256-public-key-file", Group: groupAuth, Arg: "FILE", Help: "PEM public key of RS256 tokens",
			Value: settings.Text(func(c *Config) *string { return &c.JWT.RS256PublicKeyFile })},
		{Name: "auth.jwt.audience", Flag: "auth-jwt-audience", Group: groupAuth, Arg: "NAME", Help: `value that the "aud" claim of a token must have`,
			Value: settings.Text(func(c *Config) *string { return &c.JWT.Audience })},
		{Name: "auth.jwt.audiences", Flag: "auth-jwt-audiences", Group: groupAuth, Arg: "NAME", Help: `additional values that are accepted in the "aud" claim`,
			Value: settings.Names(func(c *Config) *[]string { return &c.JWT.Audiences })},
		{Name: "auth.jwt.claims", Flag: "auth-jwt-claims", Group: groupAuth, Arg: "NAME=CLAIM", Help: `read the claim NAME ("sub", "groups", "binds", "logins" or "sid") from another claim, which may be nested, as in "binds=app_metadata.channels". If CLAIM is empty, as in "groups=", the claim is ignored`,
			Value: settings.Literals(func(c *Config) *[]string { return &c.JWT.Claims })},
		{Name: "auth.jwt.issuer", Flag: "auth-jwt-issuer", Group: groupAuth, Arg: "NAME", Help: `value that the "iss" claim of a token must have`,
			Value: settings.Text(func(c *Config) *string { return &c.JWT.Issuer })},
		{Name: "auth.jwt.cookie", Flag: "auth-jwt-cookie", Group: groupAuth, Arg: "NAME", Help: "also accept the token from this cookie, but only from web pages whose origin is listed in --cors-allow-origins; off by default",
			Value: settings.Text(func(c *Config) *string { return &c.JWT.Cookie })},
		{Name: "auth.jwt.leeway", Flag: "auth-jwt-leeway", Group: groupAuth, Arg: "DURATION", Help: "allowed clock skew, at most 5m",
			Value: settings.Duration(func(c *Config) *time.Duration { return &c.JWT.Leeway })},
	}
}

func nodeKeys() []key {
	return []key{
		{Name: "private", Flag: "private", Group: groupNode, Arg: "IP:PORT", Help: "loopback address that serves the server API, health checks, /metrics and pprof. Unless --auth is none, the API needs root, the node's user or a token",
			Value: settings.Addr(func(c *Config) *string { return &c.Private })},
		{Name: "admin_socket", Flag: "admin-socket", Group: groupNode, Arg: "PATH", Help: "unix socket for pushctl",
			Value: settings.Text(func(c *Config) *string { return &c.AdminSocket })},
		{Name: "probe_socket", Flag: "probe-socket", Group: groupNode, Arg: "PATH", Help: "unix socket of the probe service, pushctl-probe.socket",
			Value: settings.Text(func(c *Config) *string { return &c.ProbeSocket })},
		{Name: "state_dir", Flag: "state-dir", Group: groupNode, Arg: "DIR", Help: "directory for persistent data",
			Value: settings.Text(func(c *Config) *string { return &c.StateDir })},
		{Name: "node_name", Flag: "node-name", Group: groupNode, Arg: "NAME", Help: "name of this node; defaults to the host name", Sample: "gw-1",
			Value: settings.Text(func(c *Config) *string { return &c.NodeName })},
		{Name: "apps", Flag: "app", Group: groupNode, Arg: "NAME[=URL]", Help: `declare an application with its own metrics and runtime settings. It owns the users and groups whose names start with "NAME:". Its events are sent to URL. They are signed with the secret in the file named by --events-secret-file with ".NAME" appended; repeatable`,
			Value: settings.Literals(func(c *Config) *[]string { return &c.Apps })},
		{Name: "loops", Flag: "loops", Group: groupNode, Arg: "N", Help: "number of event loops; 0 starts one per core, or fewer if a CPU quota applies",
			Value: settings.Int(func(c *Config) *int { return &c.Loops })},
		{Name: "unshare_files", Flag: "unshare-files", Group: groupNode, Arg: "", Help: "give each event loop its own file descriptor table, so that the node can hold more connections than the open-file limit allows",
			Value: settings.Toggle(func(c *Config) *bool { return &c.UnshareFiles })},
		{Name: "shadow", Flag: "shadow", Group: groupNode, Arg: "", Help: "accept only mirrored traffic (pushctl tee); do not join a fleet or send anything to other systems",
			Value: settings.Toggle(func(c *Config) *bool { return &c.Shadow })},
		{Name: "drill", Flag: "drill", Group: groupNode, Arg: "", Help: "send no webhooks and test no public URLs, because the node tests a backup (pushctl init --restore --drill)",
			Value: settings.Toggle(func(c *Config) *bool { return &c.Drill })},
	}
}

func keeperKeys() []key {
	return []key{
		{Name: "keeper", Flag: "keeper", Group: groupKeeper, Arg: "ADDR", Help: `address of a keeper, as HOST:PORT or a socket path; repeatable. By default, pushd runs an embedded keeper. With "off", it uses no keeper`,
			Value: settings.Hosts(func(c *Config) *[]string { return &c.Keeper.Addresses })},
		{Name: "keeper_token_file", Flag: "keeper-token-file", Group: groupKeeper, Arg: "FILE", Help: "file with this node's token for the keepers",
			Value: settings.Text(func(c *Config) *string { return &c.Keeper.TokenFile })},
		{Name: "keeper_ca", Flag: "keeper-ca", Group: groupKeeper, Arg: "FILE", Help: "PEM CA certificates for verifying keepers; defaults to the system's CA certificates",
			Value: settings.Text(func(c *Config) *string { return &c.Keeper.CA })},
		{Name: "identity_dir", Flag: "identity-dir", Group: groupKeeper, Arg: "DIR", Help: `directory created by "pushctl init" or "pushctl join". The node keeps its certificate, CA file and list of keepers up to date there. It uses that list instead of --keeper`,
			Value: settings.Text(func(c *Config) *string { return &c.Keeper.IdentityDir })},
		{Name: "labels", Flag: "label", Group: groupKeeper, Arg: "NAME=VALUE", Help: `label of this node, such as "app=shop". You can apply runtime settings to all nodes that have a label; repeatable`,
			Value: settings.List(func(c *Config) *[]string { return &c.Keeper.Labels })},
		{Name: "require_config", Flag: "require-config", Group: groupKeeper, Arg: "ITEM", Help: `get this configuration item, such as "certificates", from the keepers instead of local files (see "pushctl config"). The node is not ready until it has received the item; repeatable`,
			Value: settings.List(func(c *Config) *[]string { return &c.Keeper.Require })},
		{Name: "keeper_api", Flag: "keeper-api", Group: groupKeeper, Arg: "IP:PORT", Help: "API address of the embedded keeper; loopback only",
			Value: settings.Addr(func(c *Config) *string { return &c.Keeper.API })},
		{Name: "keeper_raft", Flag: "keeper-raft", Group: groupKeeper, Arg: "IP:PORT", Help: "Raft address of the embedded keeper; loopback only",
			Value: settings.Addr(func(c *Config) *string { return &c.Keeper.Raft })},
		{Name: "keeper_socket", Flag: "keeper-socket", Group: groupKeeper, Arg: "PATH", Help: "unix socket of the embedded keeper; defaults to keeper.sock next to the admin socket",
			Value: settings.Text(func(c *Config) *string { return &c.Keeper.Socket })},
	}
}

const helpHead = `pushd: push gateway for WebSocket, server-sent events, streams and long poll

usage: pushfleetd [flags]               serve until SIGTERM or ctrl-C
       pushfleetd check-config [flags]  validate and print the configuration
       pushfleetd sample-config [env]   print a sample file or environment
       pushfleetd version

The program is also installed as pushd, which is a builtin of bash and zsh.
`

const helpTail = `
Knobs (runtime settings; "pushctl knob list" shows them all)
  --knob NAME=VALUE     set the initial value of a runtime setting; repeatable

Configuration file
  --config FILE         default /etc/pushd/pushd.toml, which may be absent

Each flag can also be set in the configuration file. For example, --state-dir
is the key "state_dir", --log-level is "level" in the section [log], and --auth
is "mode" in the section [auth]. Runtime settings go in the section [knobs].

Each flag also has an environment variable, such as PUSHD_STATE_DIR. Separate
list items with commas, except in PUSHD_KNOB, which uses semicolons. Flags
override the environment, and the environment overrides the file.

example
  openssl rand -hex 32 > secret
  pushfleetd --listen :7400 --auth jwt --auth-jwt-hs256-secret-file secret \
             --knob queue.messages_max=1024
`
