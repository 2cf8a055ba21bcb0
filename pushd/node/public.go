package node

import (
	"github.com/pushfleet/pushfleet/pushd/api/public"
	"github.com/pushfleet/pushfleet/pushd/gateway/bridge"
)

// buildPublicAPI connects the client listeners to the back end's API. Requests wait until startPrivate.
func (n *Node) buildPublicAPI() {
	if !n.cfg.API.OnClientPort {
		return
	}
	n.public = public.New(public.Config{Native: n.api, Tokens: n.bearers, Signed: n.withPusher, Ready: n.readiness, Traffic: n.shared.Traffic, Log: n.log})
	n.shared.Bridge = &bridge.Bridge{Server: n.public}
}
