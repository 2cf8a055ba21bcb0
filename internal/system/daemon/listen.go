package daemon

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// ListenUnix opens a socket for its owner and group. It takes the place of one
// that a dead process left behind, but not that of a living one. what names
// the socket in errors: "admin socket".
func ListenUnix(path, what string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("cannot create the %s: %w; choose another path", what, err)
	}
	if c, err := net.DialTimeout("unix", path, time.Second); err == nil {
		c.Close()
		return nil, fmt.Errorf("%s %s: %w: another process is listening on it; choose another path", what, path, syscall.EADDRINUSE)
	}
	if info, err := os.Lstat(path); err == nil && info.Mode()&(os.ModeSocket|os.ModeSymlink) == 0 {
		return nil, fmt.Errorf("%s %s: the file exists and is not a socket; choose another path", what, path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("cannot create the %s: %w; choose another path", what, err)
	}
	if err := os.Chmod(path, 0o660); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", what, err), l.Close())
	}
	return l, nil
}
