package handshake

import (
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Nodes and back ends never change their key, issuer or audience at the same moment. A client whose token is refused in
// between must not give up, so it is told to return with a new token. The node's own counts keep the true cause.

// needsNewToken reports whether a later token may pass. A token before its nbf will pass itself, unlike a newer one.
func needsNewToken(e *wire.HTTPError, r *wire.Request) bool {
	switch auth.Code(e.Code) {
	case auth.CodeSignature, auth.CodeAlgorithm, auth.CodeClaims:
		return r != nil && r.Token != "" && !strings.Contains(e.Message, "nbf")
	}
	return false
}

// closeReasonFor returns the reason in the Close frame of a refused client.
func closeReasonFor(why push.CloseReason, e *wire.HTTPError, r *wire.Request) push.CloseReason {
	if needsNewToken(e, r) {
		return push.CloseExpired
	}
	return why
}

// httpErrorFor returns the error in the response to a refused request. The libraries of release 0.9.0 give up after
// every 401 but "expired". They send ?reports=1, except when the Go library calls /v1/dispatch.
func httpErrorFor(e *wire.HTTPError, r *wire.Request) *wire.HTTPError {
	if !needsNewToken(e, r) || !r.Reports && !r.Dispatch {
		return e
	}
	return &wire.HTTPError{Status: e.Status, Code: string(auth.CodeExpired), Message: e.Code + ": " + e.Message}
}
