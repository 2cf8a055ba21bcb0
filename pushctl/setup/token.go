// Package setup has the commands that create a fleet and add machines to it.
package setup

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
)

// tokenLife is the default life of a join token.
const tokenLife = time.Hour

// gatewayTokenLife is the default life of a join token for gateways.
const gatewayTokenLife = 90 * 24 * time.Hour

// joinToken lets one machine join, or any number of gateways.
type joinToken struct {
	operator bool
	shadow   bool   // the token sets up a shadow
	gateway  bool   // likewise
	pin      string // of the fleet's CA
	secret   string
	keepers  []string // HOST:PORT
}

// newToken returns a token, and the keepers' record of it. role is empty for a host.
func newToken(role keeperapi.Role, pin string, keepers []string, expires time.Time) (joinToken, keeperapi.Invitation) {
	t := joinToken{operator: role != "", pin: pin, secret: rand.Text(), keepers: keepers}
	return t, keeperapi.Invitation{Hash: keeperapi.HashToken(t.secret), Role: role, Expires: keeperapi.TimeOf(expires)}
}

func (t joinToken) String() string {
	kind := "host"
	if t.operator {
		kind = "operator"
	}
	if t.shadow {
		kind = "shadow"
	}
	if t.gateway {
		kind = "gateway"
	}
	return strings.Join([]string{"pf1", kind, base64.RawURLEncoding.EncodeToString([]byte(strings.Join(t.keepers, ","))), t.pin, t.secret}, ".")
}

var tokenForm = regexp.MustCompile(`^pf1\.(host|operator|shadow|gateway)\.([A-Za-z0-9_-]+)\.([0-9a-f]{64})\.([A-Z2-7]{26})$`)

var errNoToken = errors.New("this is not a join token, or it is incomplete: copy the whole token that pushctl init or pushctl invite printed")

// parseToken never quotes the text, which is a secret.
func parseToken(text string) (joinToken, error) {
	m := tokenForm.FindStringSubmatch(strings.TrimSpace(text))
	if m == nil {
		return joinToken{}, errNoToken
	}
	list, err := base64.RawURLEncoding.DecodeString(m[2])
	if err != nil {
		return joinToken{}, errNoToken
	}
	t := joinToken{m[1] == "operator", m[1] == "shadow", m[1] == "gateway", m[3], m[4], strings.Split(string(list), ",")}
	for _, k := range t.keepers { // any other form of address would be asked without TLS
		if host, port, err := net.SplitHostPort(k); err != nil || port != keeperapi.Port || pki.CheckAddress(host) != nil {
			return joinToken{}, errNoToken
		}
	}
	return t, nil
}
