package node

import (
	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// buildShadowRenewer prepares a joined shadow to poll the keepers for its certificate and the operators' tokens.
func (n *Node) buildShadowRenewer() (err error) {
	n.keeper.renewer, err = identity.NewRenewer(identity.Config{
		Dir: identity.Dir(n.cfg.Keeper.IdentityDir), Part: keeperapi.PartNode, Log: n.log,
		Announced: func() uint64 { return 0 },
		Tokens: func(tokens []keeperapi.Token) {
			if n.bearers != nil && n.bearers.Hash() != keeperapi.TokensHash(tokens) {
				n.bearers.Take(tokens)
			}
		},
	})
	return err
}

// teeSecretFile returns "" unless the node is a joined shadow. The secret in any other node's configuration could
// also be valid in production, so it must not leave the node.
func (n *Node) teeSecretFile() string {
	if !n.cfg.JoinedShadow() {
		return ""
	}
	return identity.Dir(n.cfg.Keeper.IdentityDir).Path(identity.TeeSecretFile)
}
