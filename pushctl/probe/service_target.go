package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// serviceTarget returns the calling node, or the main process of keeper.service.
// The process IDs come from the kernel and from systemd, never from the caller.
func serviceTarget(ctx context.Context, conn *net.UnixConn, keeper bool) (*Target, error) {
	pid, err := peerPID(conn)
	if err != nil {
		return nil, fmt.Errorf("identify the caller: %w", err)
	}
	node, err := find(pid, installedAs("pushd"))
	if err != nil || !keeper {
		return node, err
	}
	node.Close()
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property=MainPID", "keeper.service").Output()
	if err != nil {
		return nil, fmt.Errorf("systemctl show keeper.service: %w", err)
	}
	pid, err = strconv.Atoi(strings.TrimSpace(string(out)))
	if err != nil || pid == 0 {
		return nil, errors.New("keeper.service is not running on this host; if the keeper is embedded in the node, probe the node")
	}
	return find(pid, installedAs("keeper"))
}

func peerPID(conn *net.UnixConn) (int, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	var sockErr error
	err = raw.Control(func(fd uintptr) { peer, sockErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err != nil || sockErr != nil {
		return 0, errors.Join(err, sockErr)
	}
	return int(peer.Pid), nil
}

// executable identifies the file of a running program.
type executable struct {
	path string
	stat unix.Stat_t
}

// statExecutable follows a link in /proc. A file that a package upgrade has replaced keeps its path.
func statExecutable(link string) (executable, error) {
	path, err := os.Readlink(link)
	if err != nil {
		return executable{}, err
	}
	e := executable{path: strings.TrimSuffix(path, " (deleted)")}
	err = unix.Stat(link, &e.stat)
	return e, err
}

// installedAs returns a check that accepts only the named program of pushctl's own installation.
func installedAs(name string) func(link string) error {
	return func(link string) error {
		self, err := statExecutable("/proc/self/exe")
		if err != nil {
			return err
		}
		e, err := statExecutable(link)
		if err != nil {
			return err
		}
		return e.checkSibling(self, name)
	}
}

// checkSibling also compares the device and the owner, because a path means nothing in another mount namespace.
func (e executable) checkSibling(self executable, name string) error {
	want := filepath.Join(filepath.Dir(self.path), name)
	switch {
	case e.path != want || e.stat.Dev != self.stat.Dev:
		return fmt.Errorf("the program is not %s; to probe other programs, run sudo pushctl probe with --pid", want)
	case e.stat.Uid != self.stat.Uid || e.stat.Mode&0o002 != 0 || e.stat.Mode&0o020 > self.stat.Mode&0o020:
		return fmt.Errorf("other users can modify %s; give it the owner and mode of %s", want, self.path)
	}
	return nil
}
