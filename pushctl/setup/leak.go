package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/fleet"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// gatewayRights is said wherever a token for gateways is printed or explained.
const gatewayRights = "A gateway can read and erase every user's messages, and has your site's TLS key."

// revocation is the document of invite revoke.
type revocation struct {
	Revoked string `json:"revoked"`
	// Gateways have joined with the token. They are in the fleet unless they are retired or Removed is set.
	Gateways []joinedGateway `json:"gateways,omitempty"`
	Removed  bool            `json:"removed,omitempty"`
}

type joinedGateway struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Retired bool   `json:"retired,omitempty"`
}

func revoke(f *app.Fleet, c *cli.Context) error {
	id, err := joinTokenID(c.Args().First())
	if err != nil {
		return err
	}
	if err := f.RevokeJoinToken(c.Context, id); err != nil { // first, so that the list below is complete
		return err
	}
	t, err := f.Trust(c.Context)
	if err != nil {
		return fmt.Errorf("the join token was revoked, but its gateways are unknown: %w", err)
	}
	r := &revocation{Revoked: id, Gateways: joinedWith(t, id)}
	if c.Bool("remove") {
		if err := r.remove(f, c, t); err != nil {
			return fmt.Errorf("the join token was revoked, but the leak is not closed yet, so repeat the command: %w", err)
		}
	}
	return f.Print(app.One(r, r.lines))
}

func joinedWith(t *keeperapi.Trust, id string) (all []joinedGateway) {
	for i, h := range slices.Concat(t.Hosts, t.RetiredGateways) {
		if h.JoinToken == id {
			all = append(all, joinedGateway{h.Name, h.Address, i >= len(t.Hosts)})
		}
	}
	return all
}

// remove locks the gateways out, and waits until the secret that they know opens nothing.
func (r *revocation) remove(f *app.Fleet, c *cli.Context, t *keeperapi.Trust) error {
	why := cmp.Or(c.String("why"), "its join token "+r.Revoked+" was revoked")
	for _, g := range r.Gateways {
		if g.Retired && slices.ContainsFunc(t.Hosts, func(h keeperapi.HostInfo) bool { return h.Name == g.Name }) {
			continue // another machine has its name now; the revocation keeps the retired one out
		}
		fmt.Fprintln(f.Err, "removing", table.Safe(g.Name))
		if _, err := f.RemoveNode(c.Context, g.Name, keeperapi.RemoveRequest{Why: why}); err != nil {
			return err
		}
	}
	if _, err := fleet.FollowRotations(f, c); err != nil {
		return err
	}
	// The keepers forget retired gateways in the end, so the secret is replaced even if they list none.
	if err := f.Rotate(c.Context, keeperapi.RotateRequest{What: keeperapi.RotateSecret, Why: why}); err != nil {
		return err
	}
	_, err := fleet.FollowRotations(f, c)
	r.Removed = err == nil
	return err
}

func (r *revocation) lines() []string {
	lines := []string{"join token " + r.Revoked + " revoked"}
	for _, g := range r.Gateways {
		state := "is still in the fleet"
		if r.Removed {
			state = "was removed"
		} else if g.Retired {
			state = "is retired, but knows the fleet's secret"
		}
		lines = append(lines, table.Safe(fmt.Sprintf("  %s (%s) %s", g.Name, g.Address, state)))
	}
	switch {
	case r.Removed:
		return append(lines, "The fleet's secret was replaced. Replace these secrets yourself, if you use them:",
			"  the TLS key of your domain, with pushctl rotate certificate",
			"  the keys and secrets in these items of pushctl config: "+strings.Join(configitem.WithSecrets(), ", "),
			"  the key that signs client tokens, and the API tokens of back ends and operators, which any gateway may have seen",
			"Then run pushctl restart --all, because open connections keep their rights.",
			"Last, put the output of pushctl invite --gateway into your launch template.")
	case len(r.Gateways) > 0:
		return append(lines, gatewayRights, "If the token has leaked, run: pushctl invite revoke "+r.Revoked+" --remove")
	}
	return lines
}
