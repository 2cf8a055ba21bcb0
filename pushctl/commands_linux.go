package main

import (
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/bench"
	"github.com/pushfleet/pushfleet/pushctl/diagnose"
	"github.com/pushfleet/pushfleet/pushctl/outside"
	"github.com/pushfleet/pushfleet/pushctl/setup"
	"github.com/pushfleet/pushfleet/pushctl/tee"
)

// linuxCommand returns a command that other systems lack.
func linuxCommand(name string) app.Command {
	return map[string]app.Command{
		"export":    outside.Export,
		"init":      setup.Init,
		"readdress": setup.Readdress,
		"backup":    setup.Backup,
		"restore":   setup.Restore,
		"recover":   setup.Recover,
		"probe":     diagnose.Probe,
		"bench":     bench.Bench,
		"tee":       tee.Tee,
		"doctor":    diagnose.Doctor,
	}[name]
}
