package pushdapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/text/hostname"
)

// CheckLifetime is how long a node accepts the tokens of a CheckGrant.
const CheckLifetime = 15 * time.Minute

// CheckTokenPrefix begins the client tokens of a check.
const CheckTokenPrefix = push.CheckTokenPrefix

// CheckUserPrefix begins the user names of a check.
const CheckUserPrefix = push.CheckUser

// CheckGrant is the body of POST /v1/check/grants. The caller chooses the secret, so that
// one token works on whichever node a load balancer picks.
type CheckGrant struct {
	Secret string `json:"secret"`
}

// Token returns a client token. Each label gives a different user.
func (g CheckGrant) Token(label string) string { return CheckTokenPrefix + g.Secret + "." + label }

// CheckUser returns the reserved user name, which is all that the token of a check can reach.
func CheckUser(token string) string {
	sum := sha256.Sum256([]byte(token))
	return CheckUserPrefix + hex.EncodeToString(sum[:8])
}

// GrantCheck makes the node accept the tokens of g.
func (c *Client) GrantCheck(ctx context.Context, g CheckGrant) error {
	return c.do(ctx, http.MethodPost, "/v1/check/grants", nil, g, &struct{}{})
}

// CheckFailuresMax is how many checks of a listener may fail in a row before it counts as failing.
const CheckFailuresMax = 2

// ListenerCheck is the state of the continuous check of one client listener.
type ListenerCheck struct {
	Listener string    `json:"listener"`
	By       string    `json:"by"`                 // the node that connects, which may be the node itself
	Verified time.Time `json:"verified,omitzero"`  // when its test message last arrived; zero for never
	Failures int       `json:"failures,omitempty"` // since then
	Error    string    `json:"error,omitempty"`
}

// Neighbor holds the problems of the node that this node checks. They matter if that node's API does not respond.
type Neighbor struct {
	Node     string    `json:"node"`
	At       time.Time `json:"at"` // by the neighbor's clock
	Problems []Problem `json:"problems"`
}

// PublicURL returns the HTTP URL of /connect at a public address, without any credentials or query.
func PublicURL(text string) (*url.URL, error) {
	schemes := map[string]string{"http": "http", "ws": "http", "https": "https", "wss": "https"}
	u, err := url.Parse(hostname.ToASCII(text))
	if err != nil || u.Hostname() == "" || schemes[u.Scheme] == "" {
		return nil, errors.New("is not a URL such as https://push.example.com")
	}
	path := strings.TrimSuffix(strings.TrimRight(u.Path, "/"), "/v1/dispatch")
	path = strings.TrimSuffix(path, "/connect") + "/connect"
	return &url.URL{Scheme: schemes[u.Scheme], Host: u.Host, Path: path}, nil
}
