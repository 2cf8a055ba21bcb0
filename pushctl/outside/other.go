//go:build !linux

package outside

import (
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/pushctl/app"
)

var errNeedsLinux = errors.New("--pid and --unit need Linux: run this command on the server's host")

// Top needs Linux.
func Top(*app.Options, *cli.Context, time.Duration) error { return errNeedsLinux }

// Why needs Linux.
func Why(*app.Options, *cli.Context, time.Duration) error { return errNeedsLinux }
