package fleet

import (
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func rotateCertificateCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "certificate", Usage: "renew the certificates of the fleet's domains now", UsageText: "pushctl rotate certificate",
		Description: "The keepers renew the certificates by themselves. Use this command after you have fixed the cause of a failed renewal, or to replace the private key.\n\n  pushctl rotate certificate",
		Action: e.OnFleet(0, 0, keeperapi.RoleAdmin, func(f *app.Fleet, c *cli.Context) error {
			before, err := f.Status(c.Context)
			if err != nil {
				return err
			}
			if err := f.Rotate(c.Context, keeperapi.RotateRequest{What: keeperapi.RotateCertificate}); err != nil {
				return err
			}
			s, err := f.AwaitCertificates(c.Context)
			if err != nil {
				return err
			}
			if before.ACME != nil && before.ACME.Serial == s.Serial {
				return errors.New("the certificate was not renewed, because the keepers changed their leader: repeat the command")
			}
			return f.Print(app.One(s, func() []string {
				return []string{"the new certificate for " + table.Safe(app.List(s.Domains, "and")) + " expires on " + s.Expires.Go().Format(time.DateOnly)}
			}))
		}),
	}
}
