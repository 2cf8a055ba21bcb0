package keeperapi

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"time"
)

// RaftPort is the port between the keepers of a fleet that was made with pushctl init.
const RaftPort = "7411"

// NodeAPIPort is the port of the API of a node that was set up with pushctl init or pushctl join.
const NodeAPIPort = "7403"

// FleetKeepers is how many hosts of such a fleet run a keeper and a store replica.
const FleetKeepers = 3

// InvitationMax is the longest life of a join token.
const InvitationMax = 7 * 24 * time.Hour

// CA is a certificate authority, in PEM.
type CA struct {
	Cert  string `json:"cert"`
	Key   string `json:"key,omitempty"`
	Chain string `json:"chain"` // follows every certificate that it issues, and has a certificate for its key
	// Imported is set for an operator's own CA, which the keepers never replace by themselves.
	Imported bool `json:"imported,omitempty"`
	// Bridged is set if its certificates also verify against the previous CA.
	Bridged bool `json:"bridged,omitempty"`
	// Retired has the certificates of the CAs that older backups hold, the newest first. A fleet that is restored
	// from such a backup verifies against them, so the CA files of back ends include them. Hosts never trust them.
	Retired string `json:"retired,omitempty"`
}

// FleetSettings is the configuration that all hosts of a fleet get when they join.
type FleetSettings struct {
	Name        string `json:"name"`
	Founder     string `json:"founder"`                // the host that ran pushctl init
	JWTKeys     string `json:"jwt_keys,omitempty"`     // public keys of client tokens, as PEM or a key set
	JWTKeysURL  string `json:"jwt_keys_url,omitempty"` // instead of JWTKeys
	JWTAudience string `json:"jwt_audience,omitempty"`
	JWTIssuer   string `json:"jwt_issuer,omitempty"`
	// Drill marks a fleet that tests a backup. It has the original's configuration, and must not act on it outside itself.
	Drill bool `json:"drill,omitempty"`
}

// Applicant is a machine that joins. It makes its token and its private keys itself, and sends neither.
type Applicant struct {
	Name      string `json:"name"`
	Hash      string `json:"hash"`                 // of its token; see HashToken
	Address   string `json:"address,omitempty"`    // IP address or DNS name; empty for an operator
	NodeKey   []byte `json:"node_key,omitempty"`   // public key, PKIX
	KeeperKey []byte `json:"keeper_key,omitempty"` // likewise
}

// Invitation is the keepers' record of a join token.
type Invitation struct {
	Hash    string `json:"hash"`           // of its secret
	Role    Role   `json:"role,omitempty"` // of the API token that an operator gets for it; empty for a host
	Expires Time   `json:"expires_ms"`
	// Shadow invites a host that runs only a shadow node; see HostInfo.Shadow.
	Shadow bool `json:"shadow,omitempty"`
	// Creator is set by the keepers. It is nil if not all of them supported command version 6 at the time.
	Creator *Creator `json:"creator,omitempty"`
	// Gateway invites any number of gateways.
	Gateway bool `json:"gateway,omitempty"`
}

// ID names a join token in lists. It reveals nothing of the secret.
func (i Invitation) ID() string { return i.Hash[:min(len(i.Hash), 12)] }

// Creator is the admin who created a join token.
type Creator struct {
	Who string `json:"who"`
	// Token names the API token whose end revokes the join token. It is empty for a user of a keeper's socket.
	Token string `json:"token,omitempty"`
}

// JoinToken describes an Invitation that can still be used.
type JoinToken struct {
	ID      string   `json:"id"`
	Role    Role     `json:"role,omitempty"`
	Shadow  bool     `json:"shadow,omitempty"`
	Expires Time     `json:"expires_ms"`
	Creator *Creator `json:"creator,omitempty"`
	Gateway bool     `json:"gateway,omitempty"`
}

// Founding creates a fleet with its first host.
type Founding struct {
	Settings    FleetSettings `json:"settings"`
	CA          CA            `json:"ca"`
	Secret      string        `json:"secret"`
	Host        Applicant     `json:"host"`
	AdminHash   string        `json:"admin_hash"` // of the token that HostAdmin names
	Invitations []Invitation  `json:"invitations"`
	Former      []FormerHost  `json:"former,omitempty"` // after a restore
}

// HostAdmin is the name of the API token that pushctl init leaves on the first host. It is removed with that host.
func HostAdmin(host string) string { return "init@" + host }

// EnrollRequest redeems a join token.
type EnrollRequest struct {
	Applicant
	Secret string `json:"secret"`
	Adopt  bool   `json:"adopt,omitempty"` // the host takes the name of a stopped node that was set up by hand
}

// Enrolled is the response to an EnrollRequest. An operator gets only the CA and the keepers, in Node.
type Enrolled struct {
	Settings FleetSettings `json:"settings"`
	Node     Bundle        `json:"node"`
	Keeper   *Bundle       `json:"keeper,omitempty"` // nil if the host runs no keeper
	Shadow   bool          `json:"shadow,omitempty"` // see HostInfo.Shadow
	// NodeSettings is the item "settings", with which the node starts.
	NodeSettings string `json:"node_settings,omitempty"`
	// HostSettings is the Peer.Settings of the oldest running host, for the new host's file.
	HostSettings string `json:"host_settings,omitempty"`
	Retired      string `json:"retired,omitempty"` // see CA.Retired
	// BackupPassphrase is only for a host with a keeper. It is empty if each host of the fleet has its own.
	BackupPassphrase string `json:"backup_passphrase,omitempty"`
	Gateway          bool   `json:"gateway,omitempty"`
	// KeysReplaced says that the item "token_keys" has replaced the keys in Settings, which may have leaked.
	KeysReplaced bool `json:"keys_replaced,omitempty"`
}

// The programs of a host that have a certificate.
const (
	PartNode   = "node"
	PartKeeper = "keeper"
)

// PartStandby is the keeper of a spare host. It gets a certificate only once the host has the keeper's role.
const PartStandby = "standby"

// Bundle is what a program needs to take part in its fleet.
type Bundle struct {
	Revision uint64   `json:"revision"`       // counts the changes of Roots, of Keepers and of the signing CA
	Cert     string   `json:"cert,omitempty"` // PEM, with its chain; empty if the program's is up to date
	Roots    string   `json:"roots"`
	Keepers  []string `json:"keepers"`         // HOST:PORT of their APIs
	Stale    bool     `json:"stale,omitempty"` // from a keeper without a leader, which may be behind
	// Tokens are the operators' tokens, without their secrets. Only a shadow gets them this way, because it has no session.
	Tokens []Token `json:"tokens,omitempty"`
	// AskAfterMS is when a PartStandby asks again. BackupPassphrase comes with its certificate; see Enrolled.
	AskAfterMS       int64  `json:"ask_after_ms,omitempty"`
	BackupPassphrase string `json:"backup_passphrase,omitempty"`
}

// RenewRequest asks for a Bundle, and confirms the installed one.
type RenewRequest struct {
	Token string `json:"token"`
	Part  string `json:"part"`
	Have  uint64 `json:"have"`          // the installed Bundle.Revision
	Due   bool   `json:"due,omitempty"` // the certificate is old
	// Address is set if the program has started with an address that its certificate lacks.
	Address string `json:"address,omitempty"`
}

// What can be rotated.
const (
	RotateCA     = "ca"
	RotateSecret = "secret"
)

// RotateRequest starts a rotation, which the keepers then finish by themselves.
type RotateRequest struct {
	What string `json:"what"`
	Cert string `json:"cert,omitempty"` // PEM of an operator's own CA; the default is a new CA
	Key  string `json:"key,omitempty"`
	Why  string `json:"why,omitempty"`
}

// RemoveRequest locks a machine out.
type RemoveRequest struct {
	Token string `json:"token,omitempty"` // the name of an API token to revoke with it
	Why   string `json:"why,omitempty"`
	Force bool   `json:"force,omitempty"` // even if it has the only replica of a shard
	// Replaced makes the host's programs stop if they return. pushctl recover sets it.
	Replaced bool `json:"replaced,omitempty"`
	DryRun   bool `json:"dry_run,omitempty"` // check and describe the removal, but do not record it
}

// Removal is the response to a RemoveRequest.
type Removal struct {
	Node     string   `json:"node"`
	Keeper   bool     `json:"keeper"`             // it ran a keeper, which was removed too
	Warnings []string `json:"warnings,omitempty"` // access that the keepers cannot revoke
	Store    string   `json:"store,omitempty"`    // the effect on the message store
	// Parts names what the machine runs, and Effects has a sentence for each consequence. A repeated removal has neither.
	Parts   []string `json:"parts,omitempty"`
	Effects []string `json:"effects,omitempty"`
	// Successor is the spare host that takes over the keeper.
	Successor string `json:"successor,omitempty"`
	// Leaving names the hosts whose removals are under way. A running member takes turns with them.
	Leaving []string `json:"leaving,omitempty"`
}

// LoadReplicaStalled is 1 in the Beat.Load of a node whose replica cannot write or is not in sync.
const LoadReplicaStalled = "replica_stalled"

// The phases of a rotation, in order.
const (
	RotationDistributing = "distributing" // all learn to accept the new key
	RotationSwitching    = "switching"    // all begin to use it
	RotationRetiring     = "retiring"     // all stop accepting the old key
	RotationDone         = "done"
)

// Rotation is the progress of the last rotation.
type Rotation struct {
	Phase   string   `json:"phase"`
	Started Time     `json:"started_ms,omitempty"` // 0 if there has been none
	Waiting []string `json:"waiting,omitempty"`    // the nodes or hosts that have not confirmed the phase
}

// HostInfo describes a host that has joined.
type HostInfo struct {
	Name     string `json:"name"`
	Address  string `json:"address"`
	Keeper   bool   `json:"keeper"`
	Joined   Time   `json:"joined_ms"`
	UpToDate bool   `json:"up_to_date"` // it has confirmed the current Bundle.Revision
	// Shadow marks a host for mirrored traffic. It has a certificate, but gets neither a session nor the fleet secret.
	Shadow bool      `json:"shadow,omitempty"`
	State  HostState `json:"state,omitempty"`
	// JoinToken is the ID of the token with which a gateway has joined.
	JoinToken string `json:"join_token,omitempty"`
}

// Trust describes a fleet's CA, hosts and rotations. It holds no secret. A fleet that was not made
// with pushctl init has only Secret and Removed.
type Trust struct {
	// RetiredGateways have left the fleet, but still know its secret. Only Name, Address and JoinToken are set.
	RetiredGateways []HostInfo `json:"retired_gateways,omitempty"`

	Name      string     `json:"name,omitempty"`
	Roots     string     `json:"roots,omitempty"`
	Issuers   string     `json:"issuers,omitempty"` // above an imported CA; for back ends only
	Retired   string     `json:"retired,omitempty"` // see CA.Retired
	Pin       string     `json:"pin,omitempty"`     // SHA-256 of the signing CA's public key, hexadecimal
	CAExpires Time       `json:"ca_expires_ms,omitempty"`
	Keepers   []string   `json:"keepers,omitempty"`
	Hosts     []HostInfo `json:"hosts,omitempty"`
	Removed   []string   `json:"removed,omitempty"`
	CA        Rotation   `json:"ca"`
	Secret    Rotation   `json:"secret"`
	// JoinTokens counts the join tokens that can still be used.
	JoinTokens int `json:"join_tokens,omitempty"`
}

// Trust returns the fleet's CA, hosts and rotations.
func (c *Client) Trust(ctx context.Context) (*Trust, error) {
	return read[*Trust](ctx, c, "/v1/trust", nil)
}

// Invite registers a join token.
func (c *Client) Invite(ctx context.Context, i Invitation) error {
	return c.change(ctx, http.MethodPost, "/v1/invitations", i, nil, 0)
}

// JoinTokens lists the join tokens that can still be used.
func (c *Client) JoinTokens(ctx context.Context) ([]JoinToken, error) {
	return read[[]JoinToken](ctx, c, "/v1/invitations", nil)
}

// RevokeJoinToken revokes an unused join token.
func (c *Client) RevokeJoinToken(ctx context.Context, id string) error {
	return c.change(ctx, http.MethodDelete, "/v1/invitations/"+url.PathEscape(id), nil, nil, 0)
}

// Enroll redeems a join token. The same request may be repeated.
func (c *Client) Enroll(ctx context.Context, r EnrollRequest) (out *Enrolled, err error) {
	err = c.call(ctx, request{method: http.MethodPost, path: "/v1/enroll", in: r, out: &out})
	return out, err
}

// Renew returns a host's Bundle.
func (c *Client) Renew(ctx context.Context, r RenewRequest) (out *Bundle, err error) {
	err = c.call(ctx, request{method: http.MethodPost, path: "/v1/renew", in: r, out: &out})
	return out, err
}

// ReplacedRequest asks whether pushctl recover has replaced a host.
type ReplacedRequest struct {
	Hash string `json:"hash"` // of the host's token
}

// ReplacedResponse is the response to a ReplacedRequest.
type ReplacedResponse struct {
	Replaced bool `json:"replaced"`
	// Superseded says that a restored fleet has taken the place of the responding keeper's fleet.
	Superseded bool `json:"superseded,omitempty"`
}

// Replaced reports what the responding keeper knows of the host with this token hash.
func (c *Client) Replaced(ctx context.Context, hash string) (out ReplacedResponse, err error) {
	err = c.call(ctx, request{method: http.MethodPost, path: "/v1/replaced", in: ReplacedRequest{hash}, out: &out})
	return out, err
}

// Rotate starts a rotation.
func (c *Client) Rotate(ctx context.Context, r RotateRequest) error {
	return c.move(ctx, http.MethodPost, "/v1/rotate", r)
}

// RemoveNode revokes a machine's identity, and starts the rotation of the secrets that it had.
func (c *Client) RemoveNode(ctx context.Context, id string, r RemoveRequest) (out *Removal, err error) {
	err = c.call(ctx, request{method: http.MethodPost, path: nodePath(id, "remove"), in: r, out: &out,
		key: rand.Text(), alone: true, wait: 10 * time.Second})
	return out, err
}
