//go:build linux

package diagnose

import (
	"net"
	"os"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
)

// probeServeCommand is the command of pushctl-probe@.service, which passes a node's connection as standard input.
func probeServeCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "serve", Hidden: true, Usage: "run one probe for a node", UsageText: "pushctl probe serve",
		Action: func(c *cli.Context) error {
			if err := app.WantArgs(c, 0, 0); err != nil {
				return err
			}
			stdin, err := net.FileConn(os.Stdin)
			conn, ok := stdin.(*net.UnixConn)
			if err != nil || !ok {
				return app.Usagef("probe serve: standard input is not a Unix socket; run systemctl enable --now pushctl-probe.socket instead")
			}
			defer conn.Close()
			return probe.Serve(c.Context, conn, e.Err)
		},
	}
}
