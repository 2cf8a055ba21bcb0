package auth

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"strings"
)

// claimedBytesMax limits the work that an unauthenticated client can cause.
const claimedBytesMax = 2048

// ClaimedUser returns the subject of a token without verifying it, or "" if it cannot be read.
// The result is only for statistics about refused clients.
func ClaimedUser(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	payload, _, _ := strings.Cut(rest, ".")
	// The start of the payload is enough, so that a token which is too long or cut off still has a user.
	text, _ := base64.RawURLEncoding.DecodeString(payload[:min(len(payload), claimedBytesMax)])
	var user string
	found := subjectClaim.FindSubmatch(text)
	if found == nil || json.Unmarshal(found[1], &user) != nil {
		return ""
	}
	return user
}

var subjectClaim = regexp.MustCompile(`"sub"\s*:\s*("(?:[^"\\]|\\.)*")`)
