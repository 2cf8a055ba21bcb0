// Command pushd is a push gateway node. docs/architecture.md describes its parts.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/tune"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/node"
)

func main() { os.Exit(run(os.Args[1:])) }

func run(args []string) int {
	if daemon.IsAdoptionHelper() {
		return daemon.RunAdoptionHelper()
	}
	if handover.Supervising() {
		return handover.Supervise()
	}
	daemon.HonourCoreLimit()
	if len(args) == 4 && args[0] == "extract-replica" {
		return extractReplica(args[1], args[2], args[3])
	}
	if len(args) == 2 && args[0] == "export-store" {
		return exportStore(args[1])
	}
	handover.PinProgram()
	links, err := handover.Inherited()
	if err != nil {
		fmt.Fprintln(os.Stderr, "pushd:", err)
		return 1
	}
	var said bytes.Buffer // for who waits for a successor
	var warnings settings.Warnings
	cfg, start, exit := config.Command(args, settings.World{Getenv: os.Getenv, Environ: os.Environ(), Warn: warnings.Add, ReadFile: textfile.ReadRaw,
		Stdout: os.Stdout, Stderr: io.MultiWriter(os.Stderr, &said), Version: build.String()}, node.Knobs())
	if !start {
		warnings.Print(os.Stderr, "pushd")
		handover.Refuse(links, said.String())
		return exit
	}
	cfg.PlaceAdminSocket(links != nil)
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(tune.Processors(cfg.Loops, runtime.NumCPU(), runtime.GOMAXPROCS(0)))
	}
	cfg.MemoryLimit = procfs.Host().Self().Cgroups().LowestMemoryLimit()
	cfg.MachineMemory = procfs.Host().Meminfo().Sum("MemTotal")
	level := new(slog.LevelVar) // turned by the knob log.level
	log := daemon.Log(os.Stderr, level, cfg.LogFormat, os.Getenv)
	warnings.Log(log)
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	host := identity.Dir(cfg.Keeper.IdentityDir)
	watchHost(host, log, links != nil, stop)
	if state, err := host.State(); host != "" && err == nil && len(cfg.Keeper.Addresses) == 0 { // the node reports an error
		cfg.Keeper.Addresses = state.Keepers
	}
	moved := followAddress(ctx, &cfg, log)
	stays := links == nil && handover.MustStay()
	n, err := newNode(cfg, log, links)
	if err != nil {
		fmt.Fprintln(os.Stderr, "pushd:", err)
		return 1
	}
	n.TurnLogLevel(level)
	forGood := make(chan os.Signal, 1)
	go obey(ctx, stop, n, moved, forGood)
	err = serve(ctx, n, log, links != nil)
	if context.Cause(ctx) == identity.ErrRemoved {
		return settings.ExitUsage // which systemd does not restart
	}
	if program, ok := context.Cause(ctx).(restart); ok && len(forGood) == 0 {
		if os.Getenv("NOTIFY_SOCKET") != "" { // systemd was told of the end, and has the sockets
			return exitRestart
		}
		err = syscall.Exec(string(program), os.Args, os.Environ())
	}
	if stays && context.Cause(ctx) == errHandedOver {
		if err != nil {
			log.Error("the old process did not stop cleanly", "err", err)
		}
		log.Info("this process keeps running to forward signals, because the container would stop if its main process exited")
		return handover.Stay(forGood)
	}
	if err != nil {
		log.Error("ended", "err", err)
		return 1
	}
	return 0
}

// watchHost ends the process, now or later, if this host has left its fleet. A removed node that is running drains.
// A replaced node does not, because it would confirm messages that the fleet never gets.
func watchHost(host identity.Dir, log *slog.Logger, successor bool, drain func(error)) {
	exit := func(err error) {
		log.Error("the node must not run", "err", err)
		os.Exit(settings.ExitUsage) // which systemd does not restart
	}
	if !successor { // the old process has been checking
		if err := host.CheckReplaced(context.Background()); err != nil {
			exit(err)
		}
	}
	go host.WatchReplaced(context.Background(), keeperapi.PartNode, func(err error) { // ends with the process
		if err != identity.ErrRemoved {
			exit(err)
		}
		log.Error("the node stops", "err", err)
		drain(err)
	})
}

// restart is the cause of a stop after which this program starts.
type restart string

func (restart) Error() string { return "restart" }

// errHandedOver is the cause of a stop after a successor has taken over.
var errHandedOver = errors.New("handed over")

// exitRestart has the units start pushd again.
const exitRestart = 75

func newNode(cfg config.Config, log *slog.Logger, links []*handover.Link) (*node.Node, error) {
	if links != nil {
		return node.NewSuccessor(cfg, log, links)
	}
	return node.New(cfg, log)
}

// serve runs the node until it is told to end, or another process has taken over,
// with what systemd offers.
func serve(ctx context.Context, n *node.Node, log *slog.Logger, successor bool) error {
	sockets, err := daemon.InheritedSockets(os.Getenv)
	if err != nil {
		return err
	}
	n.Inherit(sockets)
	notify, err := daemon.NewNotifier(os.Getenv)
	if err != nil {
		log.Warn("cannot notify systemd", "err", err)
	}
	if successor && notify != nil {
		adoption, err := daemon.StartAdoption(notify)
		if err != nil { // the old process keeps serving
			return fmt.Errorf("cannot register the new process with systemd: %w; check the unit's limits, or restart the node instead", err)
		}
		go adoption.Run(ctx) // ends with the old process, or with ctx
	}
	o := daemon.Options{Log: log, Notify: notify, Status: n.StatusLine, Remaining: n.Connections}
	parts := []daemon.Part{{Name: "node", Start: n.Start, Stop: n.Stop}, {Name: "knobs", Start: n.AwaitKeepers}}
	if notify.WatchdogInterval() > 0 {
		probe := n.SelfProbe()
		o.Probe = probe.Check
		parts = append(parts, daemon.Part{Name: "self-probe", Stop: probe.Close})
	}
	n.OnLeave(notify.Successor)
	return daemon.Run(ctx, o, parts...)
}

// obey makes way for a new program when SIGUSR2 asks for it or anybody else has
// done so, and begins a restart, which a signal in forGood makes a stop. It ends with ctx.
func obey(ctx context.Context, end func(error), n *node.Node, moved <-chan struct{}, forGood chan<- os.Signal) {
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGUSR2)
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.Left():
			signal.Notify(forGood, syscall.SIGINT, syscall.SIGTERM)
			end(errHandedOver)
			return
		case program := <-n.Restarts():
			signal.Notify(forGood, syscall.SIGINT, syscall.SIGTERM)
			end(restart(program))
			return
		case <-moved:
			signal.Notify(forGood, syscall.SIGINT, syscall.SIGTERM)
			program, _ := handover.Program() // without one, the restart fails and says so
			end(restart(program))
			return
		case <-asked:
			_, _ = n.Upgrade("signal SIGUSR2", func(string) {}) // the log tells
		}
	}
}
