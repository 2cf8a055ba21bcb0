package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func (h *host) nodeState() string {
	if h.installed == nil {
		return h.stateDir(pushd)
	}
	return cmp.Or(h.installed.State, h.stateDir(pushd))
}

// detach stops the host's programs, and changes their state so that they start without the lost hosts.
func (h *host) detach(ctx context.Context, o *app.Options, r *recovery) error {
	if address := firstResponding(ctx, r.Lost); address != "" {
		if h.movedReplica(r) {
			return fmt.Errorf("the recovery has not finished, and the host at %s still responds: stop that host, and repeat this command", address)
		}
		if err := h.cancelRecovery(); err != nil {
			return err
		}
		return fmt.Errorf("the host at %s still responds, so nothing was changed: if only one host is lost, run pushctl nodes remove; otherwise stop that host first", address)
	}
	if h.root == "" {
		if exec.CommandContext(ctx, "systemctl", "is-active", "--quiet", "pushd.socket").Run() == nil {
			return errors.New("pushd.socket would start the node too early, so nothing was changed: stop that unit, and repeat this command")
		}
		fmt.Fprintln(o.Err, "stopping pushd and keeper")
		if err := runProgram(ctx, o, "systemctl", "stop", pushd, keeper); err != nil {
			return err
		}
	}
	if h.isRunning() {
		return errRunning
	}
	err := h.rewriteState(ctx, o, r)
	if err == nil {
		return nil
	}
	if ctx.Err() != nil || h.movedReplica(r) {
		return fmt.Errorf("the recovery has not finished: %w; correct that, and repeat this command", err)
	}
	err = errors.Join(err, h.cancelRecovery())
	return fmt.Errorf("%w; no data was changed, but pushd and keeper are stopped: correct that and repeat this command, or restore a backup", err)
}

func (h *host) movedReplica(r *recovery) bool {
	return exists(filepath.Join(h.nodeState(), r.Dir, "inbox"))
}

// cancelRecovery undoes a recovery that has changed no data.
func (h *host) cancelRecovery() error {
	if h.journal.Recovery == nil {
		return nil
	}
	if err := h.unfence(); err != nil {
		return err
	}
	h.journal.Recovery = nil
	return h.saveJournal()
}

// fence protects the host from lost hosts that return: its programs use no other keeper, and its store does not grow.
func (h *host) fence() error {
	self := h.at(keeperapi.Port)
	return errors.Join(h.beginRestoring(), h.markIdentity(pushd, identity.SurvivorFile, self), h.markIdentity(keeper, identity.SurvivorFile, self))
}

func (h *host) unfence() (err error) {
	for _, d := range []identity.Dir{h.identity(keeper), h.identity(pushd)} {
		err = errors.Join(err, os.RemoveAll(d.Path(identity.SurvivorFile)), durable.SyncDir(string(d)))
	}
	return errors.Join(err, h.endRestoring())
}

// markIdentity writes a file that the program can read. Its user owns the directory, so no link may lead out of it.
func (h *host) markIdentity(program, name, text string) error {
	root, err := os.OpenRoot(h.stateDir(program))
	if err != nil {
		return err
	}
	defer root.Close()
	dir := string(h.identity(program))
	f, err := root.Create(filepath.Join(filepath.Base(dir), name))
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close(), durable.SyncDir(dir))
}

// rewriteState changes nothing before it knows that the keeper's state and the replica are readable.
func (h *host) rewriteState(ctx context.Context, o *app.Options, r *recovery) error {
	recoverKeeper := []string{"recover", "--config", h.config(keeper), "--peer", h.Name + "=" + h.at(keeperapi.RaftPort)}
	if err := runProgram(ctx, o, app.Sibling(keeper), append(recoverKeeper, "--dry-run")...); err != nil {
		return err
	}
	h.journal.Recovery = r
	if err := h.saveJournal(); err != nil {
		return err
	}
	if err := h.fence(); err != nil {
		return err
	}
	fmt.Fprintln(o.Err, "reading this host's replica")
	if err := runProgram(ctx, o, app.Sibling(pushd), "extract-replica", h.nodeState(), r.Dir, h.Name); err != nil {
		return err
	}
	return runProgram(ctx, o, app.Sibling(keeper), recoverKeeper...)
}

// firstResponding returns an address at which a keeper or node on one of the keepers' hosts accepts connections, or "".
func firstResponding(ctx context.Context, keepers []string) string {
	ports := []string{keeperapi.Port, keeperapi.RaftPort, linkPort, replicaPort}
	responding := make([]string, len(keepers)*len(ports))
	var tests sync.WaitGroup
	for i := range responding {
		host, _, _ := net.SplitHostPort(keepers[i/len(ports)])
		address := net.JoinHostPort(host, ports[i%len(ports)])
		tests.Go(func() { // ends after one dial
			if dial(ctx, address) == nil {
				responding[i] = address
			}
		})
	}
	tests.Wait()
	return cmp.Or(responding...)
}

func listens(socket string) bool {
	c, err := net.Dial("unix", socket)
	if err == nil {
		c.Close()
	}
	return err == nil
}

func runProgram(ctx context.Context, o *app.Options, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = o.Err
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s failed: %s", program, args[0], err.Error()) // its exit code is not that of pushctl
	}
	return nil
}
