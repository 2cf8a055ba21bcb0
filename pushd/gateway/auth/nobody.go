package auth

import "time"

// Nobody is the Verifier of a node that serves only the clients of a dialect.
type Nobody struct{}

// Verify implements Verifier: it accepts no token.
func (Nobody) Verify(string, time.Duration) (Identity, error) {
	return Identity{}, refuse(CodeAlgorithm, "this node has no keys for client tokens: connect to /app/KEY, or run the node with --auth jwt")
}
