package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"golang.org/x/sys/unix"
)

// Where streams are below Store.Dir.
const (
	dirAlone    = "alone"
	dirTogether = "together"
)

// copies is how many nodes keep the same streams, if one does not keep them alone.
const copies = 3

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
func (e *Engine) checkClosed(ctx context.Context) (dir string, err error) {
	s := e.cfg.Store
	if s.Format == nil {
		return "", errors.New("engine: Store.Format is not set: use natsformat.Format{}")
	}
	if err := errors.Join(s.Format.FinishWipe(filepath.Join(s.Dir, dirAlone)), s.Format.FinishWipe(filepath.Join(s.Dir, dirTogether)), s.shrink()); err != nil {
		return "", err
	}
	if err := s.undoPortable(); err != nil {
		e.cfg.Log.Warn("cannot rewrite the store's configuration, so this start may be slow: check the disk", "err", err)
	}
	if dir, err = s.dirOf(); err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	s.beginPhase("verifying")
	if err := e.verifyClosed(ctx, dir, !s.Resumed && s.Recovered == nil); err != nil {
		return "", err
	}
	if s.Recovered != nil && s.Copies == "" { // its loss is recorded, and has left no marker
		e.damage.streams = s.Recovered.damage
		e.damage.found = uint64(len(s.Recovered.damage))
	}
	if err := e.rebooted(); err != nil {
		e.cfg.Log.Warn("cannot check the store after a reboot; if the machine lost power, clients may skip the next few stored messages", "err", err)
	}
	return dir, nil
}

// keep has a server keep streams.
func (e *Engine) keep(ctx context.Context, o *server.Options) (err error) {
	s := e.cfg.Store
	if o.StoreDir, err = e.checkClosed(ctx); err != nil {
		return err
	}
	// The previous process or the recovery has written the indexes, except those that an erasure has removed.
	e.index(o.StoreDir, s.Resumed || s.Recovered != nil)
	if o.JetStreamMaxStore = s.Max; s.Max == 0 {
		if o.JetStreamMaxStore, err = room(o.StoreDir); err != nil {
			return err
		}
	}
	e.capacity = o.JetStreamMaxStore
	if need := s.reserved(o.StoreDir); need > 0 && need >= o.JetStreamMaxStore {
		e.cfg.Log.Warn("the disk may fill up before the store reaches inbox.bytes_max: free disk space, or lower the knob",
			"folder", o.StoreDir, "available_bytes", o.JetStreamMaxStore, "reserved_bytes", need)
		o.JetStreamMaxStore = need + roomMin // the rest is for streams without a limit
	}
	o.JetStream, o.SyncInterval, o.SyncAlways = true, s.Sync, s.Sync == 0
	if e.storeMax = o.JetStreamMaxStore; s.Copies == "" {
		return nil
	}
	o.JetStreamMaxStore = replicaStoreMax
	host, port, err := net.SplitHostPort(cmp.Or(s.CopiesListen, s.Copies))
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return err
	}
	o.Cluster = server.ClusterOpts{Name: e.clusterName(), Host: cmp.Or(host, "0.0.0.0"), Port: n, Advertise: s.Copies, TLSConfig: e.keys.tls(), TLSTimeout: dialMax.Seconds(),
		NoAdvertise: true, PingInterval: pingEvery * pingsOut, MaxPingsOut: pingsOut}
	o.CustomClientAuthentication, o.AuthTimeout = newSystemLogin(e), startMax.Seconds()
	o.CustomRouterAuthentication = &e.isolation
	peers, _ := e.Peers()
	if o.Routes = e.routes(peers); o.Routes == nil {
		return fmt.Errorf("the store needs exactly %d nodes with --inbox %d, and this node is not one of them", copies, copies)
	}
	return nil
}

// settle forces to disk that there are streams, which the server does not by itself,
// until the engine ends.
func (e *Engine) settle(dir string) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	streams := e.cfg.Store.Format.StreamsDir(dir)
	for last := (time.Time{}); ; {
		if i, err := os.Stat(streams); err == nil && !i.ModTime().Equal(last) {
			last = i.ModTime()
			if err := syncAll(streams); err != nil {
				e.cfg.Log.Warn("cannot sync the store to disk; stored messages may be lost if the machine loses power", "err", err)
			}
		}
		select {
		case <-e.ended:
			return
		case <-tick.C:
		}
	}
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
