package pushdapi

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// The kinds of a Revocation.
const (
	RevokedBan     = "ban"
	RevokedLogin   = "login"
	RevokedTokens  = "tokens"
	RevokedGroup   = "group"
	RevokedErasure = "erasure"
)

// Revocation is something that a back end has taken from a user. It applies to the tokens that were issued before At.
type Revocation struct {
	Kind  string    `json:"kind"`
	Group string    `json:"group,omitempty"`
	At    time.Time `json:"at"`
	// Until ends the effect on later tokens. For a group, these are the tokens that do not name it.
	Until time.Time `json:"until,omitzero"`
}

// RevokeTokens refuses the earlier tokens of a user, and closes their connections. With lift, it accepts them again.
func (c *Client) RevokeTokens(ctx context.Context, user string, lift bool) (k Kicked, err error) {
	method := http.MethodDelete
	if lift {
		method = http.MethodPut
	}
	err = c.do(ctx, method, userPath(user)+"/tokens", nil, nil, &k)
	return k, err
}

// EndLogin ends the login with a sid, whose tokens have a lifetime. A lifetime of 0 lifts that.
func (c *Client) EndLogin(ctx context.Context, user, sid string, lifetime time.Duration) (k Kicked, err error) {
	err = c.do(ctx, http.MethodDelete, userPath(user)+"/logins/"+escape(sid), url.Values{"bar": {lifetime.String()}}, nil, &k)
	return k, err
}

// RevokeGroup removes a user from a group. With lift, it undoes a removal.
func (c *Client) RevokeGroup(ctx context.Context, group, user string, lift bool) (m Moved, err error) {
	path := "/v1/groups/" + escape(group) + "/members/"
	if lift {
		path = "/v1/groups/" + escape(group) + "/removals/"
	}
	err = c.do(ctx, http.MethodDelete, path+escape(user), nil, nil, &m)
	return m, err
}
