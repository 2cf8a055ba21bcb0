package fleet

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// rotationWait is how long a command follows a rotation by default.
const rotationWait = 2 * time.Minute

// RotationFlags are the flags of a command that calls FollowRotations.
func RotationFlags() []cli.Flag {
	return []cli.Flag{
		&cli.GenericFlag{Name: "wait", Usage: "show the rotation's progress for up to `TIME` (default: 2m); the keepers finish the rotation even if pushctl exits", Value: &app.Span{}},
		&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the audit log"},
	}
}

// Rotate replaces the CA or the fleet secret.
func Rotate(e *app.Env) *cli.Command {
	action := func(what string) cli.ActionFunc {
		return e.OnFleet(0, 0, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			cert, key, err := app.ReadCA(c)
			if err != nil {
				return err
			}
			if err := f.Rotate(c.Context, keeperapi.RotateRequest{What: what, Cert: cert, Key: key, Why: c.String("why")}); err != nil {
				return err
			}
			t, err := FollowRotations(f, c)
			if err != nil {
				return err
			}
			return f.Print(app.One(t, func() []string { return trustLines(f, t) }))
		})
	}
	return &cli.Command{
		Name: "rotate", Category: "fleet", Usage: "replace the fleet's CA or secret without downtime",
		UsageText: "pushctl rotate ca|secret|certificate",
		Description: `A rotation has three steps: all hosts receive the new key, they start using it, and they stop accepting the old key. Clients stay connected. A host that is down catches up when it returns.

  pushctl rotate secret
  pushctl rotate ca --why 'yearly rotation'`,
		Subcommands: []*cli.Command{
			{Name: "ca", Usage: "replace the CA and all host certificates", UsageText: "pushctl rotate ca [--ca-cert FILE --ca-key FILE]",
				Description: "The current pushctl context is updated with the new CA.\n\n  pushctl rotate ca\n  pushctl rotate ca --ca-cert ca.pem --ca-key ca.key",
				Flags:       append(app.CAFlags(), RotationFlags()...), Action: action(keeperapi.RotateCA)},
			{Name: "secret", Usage: "replace the secret that authenticates nodes to each other", UsageText: "pushctl rotate secret",
				Description: "  pushctl rotate secret", Flags: RotationFlags(), Action: action(keeperapi.RotateSecret)},
			rotateCertificateCommand(e),
		},
	}
}

// FollowRotations shows the phases until no rotation is running, and then updates the context.
func FollowRotations(f *app.Fleet, c *cli.Context) (*keeperapi.Trust, error) {
	ctx, cancel := context.WithTimeout(c.Context, cmp.Or(c.Generic("wait").(*app.Span).D, rotationWait))
	defer cancel()
	progress, phases, last := app.Progress{Options: f.Options}, "", "no keeper responds"
	for {
		t, err := f.Trust(ctx)
		if err != nil && !app.IsTransient(err) && !app.IsSilence(err) {
			return nil, err
		}
		if err == nil {
			if t.CA.Phase == keeperapi.RotationDone && t.Secret.Phase == keeperapi.RotationDone {
				_, err = f.UpdateContext(t)
				return t, err
			}
			if last = runningRotations(t); phases != t.CA.Phase+t.Secret.Phase { // a new phase gets its own line
				progress, phases = app.Progress{Options: f.Options}, t.CA.Phase+t.Secret.Phase
			}
			progress.Tell(last)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, cmp.Or(c.Context.Err(), app.Partial(fmt.Errorf("the rotation is not finished (%s); it continues in the background, see pushctl trust", last)))
		}
	}
}

func runningRotations(t *keeperapi.Trust) string {
	secret, ca := "secret: "+rotationText(t.Secret), "CA: "+rotationText(t.CA)
	switch keeperapi.RotationDone {
	case t.CA.Phase:
		return secret
	case t.Secret.Phase:
		return ca
	}
	return secret + "; " + ca
}
