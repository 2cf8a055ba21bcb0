package auth

import (
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// SubscriptionTTLMax is how far ahead the expiry of a subscription token may be.
const SubscriptionTTLMax = 15 * time.Minute

// claimInfo is the claim that other members of a presence group see.
const claimInfo = "member_info"

// Subscription is what a subscription token allows: one user may join one group.
type Subscription struct {
	Group, User string
	Conn        string // the only connection that may use it, as a push.ConnID; empty for any of the user's
	Member      string // the name in a presence group, if it is not the user's
	Info        string // JSON, or empty
	Publish     bool
	Credential
}

// VerifySubscription checks a subscription token like Verify. Such a token has no subject, so that no node
// of any release takes it for the token of a connection.
func (v *JWT) VerifySubscription(token string, waited time.Duration) (Subscription, error) {
	all, key, err := v.verified(token, waited)
	if err != nil {
		return Subscription{}, err
	}
	c := claims{all, nil}
	if v.mapping.apply(all).all["sub"] != nil || all["sub"] != nil {
		c.refuse("sub", "is not allowed in a subscription token, which uses the claims \"join\" and \"for\" instead")
	}
	s := Subscription{Group: c.name("join", push.GroupIDMax, true), User: c.name("for", push.UserIDMax, true),
		Conn: c.name("conn", push.ConnIDMax, false), Member: c.name("member", push.UserIDMax, false), Info: c.info()}
	s.Credential = Credential{Issued: v.issued(all), Key: key}
	var ok bool
	if s.Publish, ok = all["publish"].(bool); !ok && all["publish"] != nil {
		c.refuse("publish", "must be true or false")
	}
	if v.validate(&c).Sub(v.Now()) > SubscriptionTTLMax+2*v.Leeway {
		c.refuse("exp", fmt.Sprintf("is more than %v in the future: a subscription token must be short-lived", SubscriptionTTLMax))
	}
	if c.err != nil {
		return Subscription{}, c.err
	}
	v.withoutIAT.note(s.Issued, v.Now())
	return s, nil
}

func (c *claims) name(name string, bytesMax int, need bool) string {
	text, _ := c.all[name].(string)
	if (need || c.all[name] != nil) && !push.GoodName(text, bytesMax) {
		c.refuse(name, fmt.Sprintf("must be a string of 1 to %d bytes without control characters", bytesMax))
	}
	c.noPatterns(name, text)
	return text
}

func (c *claims) info() string {
	if c.all[claimInfo] == nil {
		return ""
	}
	text, _ := json.Marshal(c.all[claimInfo]) // it was decoded from JSON
	if len(text) > message.InfoMax {
		c.refuse(claimInfo, fmt.Sprintf("has %d bytes of JSON: at most %d are allowed", len(text), message.InfoMax))
	}
	return string(text)
}

// keepInfo puts the text of the info claim in place of its value, in which large numbers have lost digits.
func keepInfo(all map[string]any, payload []byte) {
	var raw map[string]json.RawMessage
	if all[claimInfo] != nil && utf8.Valid(payload) && json.Unmarshal(payload, &raw) == nil {
		all[claimInfo] = raw[claimInfo]
	}
}
