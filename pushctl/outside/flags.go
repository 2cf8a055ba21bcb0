package outside

import (
	"github.com/urfave/cli/v2"
)

// Flags select a server.
func Flags() []cli.Flag {
	return []cli.Flag{
		&cli.IntFlag{Name: "pid", Usage: "inspect the sockets of the process with the ID `P` and of its workers; this works for any server on this host"},
		&cli.StringFlag{Name: "unit", Usage: "like --pid, for the processes of the systemd unit `NAME`"},
		&cli.StringFlag{Name: "port", Usage: "with --pid or --unit: include only the listening port `N`; separate several ports with commas"},
	}
}

// MaxCPUFlag limits the cost of a command that samples continuously.
func MaxCPUFlag() cli.Flag {
	return &cli.StringFlag{Name: "max-cpu", Value: "2%", Usage: "with --pid or --unit: limit CPU use to `SHARE` of a core (default: 2%) by sampling less often; 0 means no limit"}
}

// Or returns an action that runs server if the command line has one of these
// flags, and node otherwise.
func Or(server, node cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.IsSet("pid") || c.IsSet("unit") || c.IsSet("port") || c.IsSet("max-cpu") {
			return server(c)
		}
		return node(c)
	}
}
