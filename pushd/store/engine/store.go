package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Where streams are below Store.Dir.
const (
	dirAlone    = "alone"
	dirTogether = "together"
)

// copies is how many nodes keep the same streams, if one does not keep them alone.
const copies = 3

// files works on the store's directory without the node's server. It has no state of its own.
type files struct {
	store         *Store // nil on a node without a store
	node          string
	log           *slog.Logger
	ignoreWarning func(text string) bool // see Config
}

func filesOf(cfg Config) files { return files{cfg.Store, cfg.Node, cfg.Log, cfg.IgnoreWarning} }

// replicated reports whether the store is one of three replicas.
func (f files) replicated() bool { return f.store != nil && f.store.Copies != "" }

// Check tells why the streams in Dir could not be opened, before anything is.
func (s *Store) Check() error {
	_, err := s.dirOf()
	return err
}

// dirOf is where the streams are. A server that has others deletes those which it kept
// alone, so each kind has a folder of its own.
func (s *Store) dirOf() (string, error) {
	alone, together := filepath.Join(s.Dir, dirAlone), filepath.Join(s.Dir, dirTogether)
	if s.Copies != "" {
		return together, nil
	}
	if exists(together) && !s.isSoleReplica() {
		return "", fmt.Errorf("%s holds messages from a three-replica store: restart with --inbox 3 and run pushctl store shrink, or move the directory away to start without these messages", together)
	}
	return alone, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// room is what JetStream may take: what it has and nearly all that is free.
func room(dir string) (int64, error) {
	used, free, err := diskUsage(dir)
	return used + free/10*9, err
}

// CanCopy reports whether the disk has space for a second copy of a folder.
func CanCopy(dir string) bool {
	used, free, err := diskUsage(dir)
	return err == nil && used+roomMin <= free/10*9
}

// diskUsage returns the bytes in a folder, and the free bytes of its disk.
func diskUsage(dir string) (used, free int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("%s: %w", dir, err)
	}
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			if i, err := d.Info(); err == nil {
				used += i.Size()
			}
		}
		return nil
	})
	return used, int64(st.Bavail) * int64(st.Bsize), err
}

// reserved returns the sum of the size limits of the streams below dir. A server whose own limit
// is lower refuses to create or change any stream, even to make it smaller.
func (s *Store) reserved(dir string) (sum int64) {
	for _, c := range s.Format.StreamConfigs(dir) {
		sum += max(0, c.MaxBytes)
	}
	return sum
}

// checkClosed makes the streams fit to be opened, and returns their folder.
func (in *Integrity) checkClosed(ctx context.Context) (dir string, err error) {
	s := in.store
	if s.Format == nil {
		return "", errors.New("engine: Store.Format is not set: use natsformat.Format{}")
	}
	if err := errors.Join(s.Format.FinishWipe(filepath.Join(s.Dir, dirAlone)), s.Format.FinishWipe(filepath.Join(s.Dir, dirTogether)), s.shrink()); err != nil {
		return "", err
	}
	if err := s.migrate(); err != nil {
		in.log.Warn("cannot rewrite the store's configuration, so this start may be slow: check the disk", "err", err)
	}
	if dir, err = s.dirOf(); err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	s.beginPhase("verifying")
	if err := in.verifyClosed(ctx, dir, !s.Resumed && s.Recovered == nil); err != nil {
		return "", err
	}
	if s.Recovered != nil && s.Copies == "" { // its loss is recorded, and has left no marker
		in.damage.streams = s.Recovered.damage
		in.damage.found.Store(uint64(len(s.Recovered.damage)))
	}
	if err := in.rebooted(); err != nil {
		in.log.Warn("cannot check the store after a reboot; if the machine lost power, clients may skip the next few stored messages", "err", err)
	}
	return dir, nil
}

// syncAll writes the file system of a folder to disk.
func syncAll(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
