// Command keeper keeps the knobs of a fleet, alone or with others. docs/internals/keepers.md
// describes its parts.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/keeper/config"
	"github.com/pushfleet/pushfleet/keeper/member"
)

func main() { os.Exit(run(os.Args[1:])) }

func run(args []string) int {
	daemon.HonourCoreLimit()
	var warnings settings.Warnings
	w := settings.World{Getenv: os.Getenv, Environ: os.Environ(), Warn: warnings.Add, ReadFile: textfile.ReadRaw,
		Stdout: os.Stdout, Stderr: os.Stderr, Version: build.String()}
	if len(args) > 0 && args[0] == "recover" {
		exit := recoverState(args[1:], w)
		warnings.Print(os.Stderr, "keeper")
		return exit
	}
	cfg, serve, exit := config.Command(args, w)
	if !serve {
		warnings.Print(os.Stderr, "keeper")
		return exit
	}
	level, err := daemon.ParseLevel(cfg.LogLevel)
	if err != nil {
		fmt.Fprintln(os.Stderr, "keeper:", err)
		return settings.ExitUsage
	}
	log := daemon.Log(os.Stderr, level, cfg.LogFormat, os.Getenv)
	warnings.Log(log)
	notify, err := daemon.NewNotifier(os.Getenv)
	if err != nil {
		log.Warn("cannot notify systemd", "err", err)
	}
	replaced := func(err error) {
		log.Error("the keeper must not run", "err", err)
		os.Exit(settings.ExitUsage) // which systemd does not restart
	}
	host := identity.Dir(cfg.IdentityDir)
	if err := host.CheckReplaced(context.Background()); err != nil {
		replaced(err)
	}
	switch err := standBy(host, notify, log); {
	case errors.Is(err, context.Canceled):
		return settings.ExitFine
	case errors.Is(err, identity.ErrRemoved):
		replaced(err)
	case err != nil:
		fmt.Fprintln(os.Stderr, "keeper:", err)
		return settings.ExitFailed
	}
	go host.WatchReplaced(context.Background(), keeperapi.PartKeeper, replaced) // ends with the process
	m, err := open(&cfg, log)
	if err != nil {
		fmt.Fprintln(os.Stderr, "keeper:", err)
		return settings.ExitFailed
	}
	h := &reporter{member: m, cfg: &cfg, notify: notify, log: log, wait: readyWait}
	err = daemon.Run(context.Background(), daemon.Options{Log: log, Notify: notify, Probe: h.probe, Status: h.status},
		daemon.Part{Name: "keeper", Stop: m.Stop}, daemon.Part{Name: "readiness", Start: h.start})
	if err != nil {
		log.Error("ended", "err", err)
		return settings.ExitFailed
	}
	return settings.ExitFine
}

// open starts the member that the configuration describes.
func open(cfg *config.Config, log *slog.Logger) (*member.Member, error) {
	c := member.Config{Store: cfg.Store(), API: cfg.API, APIAdvertise: cfg.APIAdvertise, Socket: cfg.Socket, Log: log, Identity: identity.Dir(cfg.IdentityDir)}
	c.Address = c.Identity.Advertised(cfg.APIAdvertise, cfg.APITLS.Cert)
	c.UnknownVariables = cfg.UnknownVariables
	if c.Identity != "" {
		c.Store.Copied = func(address string) { // WatchReplaced finds the marker, and ends the process
			log.Error("another keeper is running with this host's keys", "at", address)
			if err := c.Identity.MarkCopy(); err != nil {
				log.Error("cannot record that this machine is a copy; stop it", "err", err)
			}
		}
	}
	c.Certificates = map[string]*tlsfile.Source{}
	if cfg.APITLS != (config.APITLS{}) {
		files, err := tlsfile.Open(tlsfile.Files{Cert: cfg.APITLS.Cert, Key: cfg.APITLS.Key}, log)
		if err != nil {
			return nil, fmt.Errorf("API: %w", err)
		}
		c.APITLS, c.Certificates["--api-tls-cert"] = files.Server(nil), files
	}
	// The store opens these files too, and reports what is wrong with them.
	if files, err := tlsfile.Open(tlsfile.Files{CA: c.Store.TLS.CA, Cert: c.Store.TLS.Cert, Key: c.Store.TLS.Key}, slog.New(slog.DiscardHandler)); err == nil {
		c.Certificates["--raft-tls-cert"] = files
	}
	return member.Open(c)
}

// readyWait is how long a keeper waits for others until it counts as up.
const readyWait = 5 * time.Second

// reporter tells systemd and the log how the keeper is.
type reporter struct {
	member *member.Member
	cfg    *config.Config
	notify *daemon.Notifier
	log    *slog.Logger
	wait   time.Duration // readyWait
}

// start returns when the keeper serves, or after a while when it waits for
// others: they may be started by hand, one after the other, and systemd must
// not take that for a failure.
func (h *reporter) start(ctx context.Context) error {
	h.notify.Status(h.status())
	waiting, late := context.WithTimeout(ctx, h.wait)
	defer late()
	err := h.member.Ready(waiting)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
		h.log.Info("keeper is ready", "id", h.cfg.ID, "api", h.member.APIAddr(), "members", h.member.RaftAddr())
	case errors.Is(waiting.Err(), context.DeadlineExceeded):
		h.log.Warn("the keeper is running, but is still waiting for its cluster to become ready", "for", h.status())
	default:
		return err
	}
	h.notify.Status(h.status())
	return nil
}

func (h *reporter) status() string { return statusLine(h.member.Status(), h.cfg) }

// probe asks the keeper the way others do. What it knows without a leader is
// answer enough: to start it again would not bring the others back.
func (h *reporter) probe(ctx context.Context) error {
	address := h.cfg.Socket
	if address == "" {
		return nil // the API may ask for a certificate that is not ours
	}
	c := keeperapi.NewClient([]string{"unix:" + address}, keeperapi.ClientOptions{Timeout: 5 * time.Second})
	defer c.Close()
	_, err := c.Status(ctx)
	return err
}

// statusLine says in a line where a keeper stands, or what it waits for.
func statusLine(s keeperapi.Status, cfg *config.Config) string {
	var voters []string
	for _, m := range s.Members {
		if m.Voter && m.ID != s.ID {
			voters = append(voters, m.ID)
		}
	}
	others := strings.Join(voters, ", ")
	switch {
	case s.LeaderID == s.ID && len(voters) == 0:
		return fmt.Sprintf("only member, revision %d", s.Revision)
	case s.LeaderID == s.ID:
		return fmt.Sprintf("leader of %s, revision %d", others, s.Revision)
	case s.LeaderID != "":
		return fmt.Sprintf("following %s, revision %d", s.LeaderID, s.Revision)
	case len(s.Members) == 0 && cfg.BootstrapExpect > 1:
		return fmt.Sprintf("waiting for %d keepers to bootstrap the cluster: %s", cfg.BootstrapExpect, strings.Join(cfg.Join, ", "))
	case len(s.Members) == 0 && len(cfg.Join) > 0:
		return "waiting to be admitted by " + strings.Join(cfg.Join, ", ")
	case len(s.Members) == 0 && cfg.IdentityDir != "":
		return "waiting for a leader; port " + keeperapi.RaftPort + " must be open between the keepers, in both directions"
	case len(voters) == 0:
		return "starting"
	}
	return fmt.Sprintf("no leader: waiting for a majority of %s and this keeper", others)
}
