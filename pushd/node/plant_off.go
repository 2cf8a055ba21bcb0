//go:build !plant

package node

import "github.com/pushfleet/pushfleet/pushd/gateway/reactor"

// wrap is where builds for tests make trouble, see plant.go; this one makes
// none.
func (*planted) wrap(_ int, h reactor.Handler, _ <-chan struct{}) reactor.Handler { return h }

// planted is what a node keeps of its troubles: nothing.
type planted struct{}
