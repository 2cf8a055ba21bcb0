package conns

import (
	"errors"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// selectionFlags are the flags that pushdapi.ParseSelection reads, and --group-by.
func selectionFlags(groupings []string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "group", Aliases: []string{"channel"}, Usage: "show only members of the group or channel `NAME`"},
		&cli.StringFlag{Name: "app", Usage: "show only connections of the application `NAME`"},
		&cli.StringFlag{Name: "protocol", Usage: "show only the protocol `NAME`, as listed by --group-by protocol"},
		&cli.StringFlag{Name: "network", Usage: "show only the network `NET`: wifi, cellular, other, an address or a CIDR range"},
		&cli.StringFlag{Name: "client", Usage: "show only the client `NAME`, such as js or js/8.4"},
		app.ChoiceFlag("group-by", "show totals for each `LABEL`: "+strings.Join(groupings, ", "), "", groupings),
	}
}

// explainOldNode replaces the error of a node that does not know labels.
func explainOldNode(err error) error {
	if e, ok := errors.AsType[*pushdapi.Error](err); ok && strings.HasPrefix(e.Message, "unknown parameter") {
		e.Message = "this release of pushd cannot select or group connections; upgrade it"
	}
	return err
}
