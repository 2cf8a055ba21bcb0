package auth

import (
	"encoding/base64"
	"encoding/json"
	"strings"
)

// claimedBytesMax limits the work that an unauthenticated client can cause.
const claimedBytesMax = 2048

// ClaimedUser returns the subject of a token without verifying it, or "" if it cannot be read.
// The result is only for statistics about refused clients.
func ClaimedUser(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	payload, _, _ := strings.Cut(rest, ".")
	if len(payload) > claimedBytesMax {
		return ""
	}
	var claims struct {
		Sub string `json:"sub"`
	}
	text, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil || json.Unmarshal(text, &claims) != nil {
		return ""
	}
	return claims.Sub
}
