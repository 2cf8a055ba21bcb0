//go:build !linux

package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/pushctl/app"
)

// linuxCommand returns a command that only says where to run it.
func linuxCommand(name string) app.Command {
	return func(*app.Env) *cli.Command {
		return &cli.Command{Name: name, Category: "more", Usage: "needs Linux", UsageText: "pushctl " + name, SkipFlagParsing: true,
			Action: func(*cli.Context) error { return fmt.Errorf("%s needs Linux: run it on a Linux host", name) }}
	}
}
