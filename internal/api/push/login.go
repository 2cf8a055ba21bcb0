package push

import (
	"crypto/sha256"
	"encoding/binary"
)

// Login identifies one login of a user, such as one browser's. It is a hash of the sid claim that all tokens of the
// login share, so that nodes keep no session ID of the application. 0 stands for a token without the claim.
type Login uint64

// LoginOf returns the login that a sid claim names. Nodes exchange the result, so it must not change.
func LoginOf(sid string) Login {
	if sid == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(sid))
	return Login(max(1, binary.BigEndian.Uint64(sum[:])))
}
