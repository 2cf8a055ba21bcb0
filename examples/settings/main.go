// Settings is a small program that obeys keepers: its settings are a struct,
// start with what a file says, change while it runs, and go back by themselves
// when a guard breaks. README.md beside it shows it at work.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/pushfleet/pushfleet/client/knobs"
)

// settings are what operators may turn. The handles are read where they
// matter; there is no reload.
type settings struct {
	Pace    *knobs.Int      `knob:"shop.pace" unit:"orders" default:"20" min:"1" max:"1000" help:"Orders begun in a second."`
	Timeout *knobs.Duration `knob:"shop.timeout" default:"100ms" min:"1ms" max:"10s" risk:"medium" help:"After which an order has failed."`
	Retry   *knobs.Bool     `knob:"shop.retry" default:"off" help:"Try a failed order once more."`
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "settings:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	host, _ := os.Hostname()
	flags := flag.NewFlagSet("settings", flag.ContinueOnError)
	keepers := flags.String("keeper", "127.0.0.1:7410", "addresses of keepers, with commas between")
	token := flags.String("token-file", "", "file with the keeper's token")
	config := flags.String("config", "", "TOML file whose table [knobs] holds start values")
	dir := flags.String("dir", "", "folder for the last known good; empty keeps none")
	id := flags.String("id", "shop-"+host, "name of this node in the fleet")
	if err := flags.Parse(args); err != nil {
		return err
	}

	start, err := startValues(*config)
	if err != nil {
		return err
	}
	secret, err := readToken(*token)
	if err != nil {
		return err
	}

	var s settings
	shop := newShop(&s)
	k, err := knobs.Bind(&s, knobs.Options{
		Keepers: strings.Split(*keepers, ","), Token: secret, ID: *id, Labels: map[string]string{"app": "shop"}, Start: start, Dir: *dir,
		Log:     slog.New(slog.NewTextHandler(os.Stderr, nil)),
		Figures: shop.figures, // what guards may ask for
		OnChange: func(now knobs.Value, old string) {
			fmt.Fprintf(out, "change %s %s → %s (%s)\n", now.Name, old, now.Text, now.Source)
		},
	})
	if err != nil {
		return err
	}
	list(out, "start ", k)
	defer list(out, "stop  ", k)

	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { shop.run(ctx) }) // ends with ctx
	defer work.Wait()
	defer cancel()
	return k.Run(ctx)
}

// list prints all knobs with where their values come from.
func list(out io.Writer, line string, k *knobs.Knobs) {
	for _, v := range k.Values() {
		line += fmt.Sprintf(" %s=%s (%s)", v.Name, v.Text, v.Source)
	}
	fmt.Fprintln(out, line)
}
