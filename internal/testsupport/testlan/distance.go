package testlan

import (
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Distant moves hosts to a second switch. The returned function sets the round-trip time between the two
// switches, which is 0 at first. The test's process carries the frames, so the kernel needs no netem.
func (l *LAN) Distant(hosts ...string) (setRoundTrip func(time.Duration)) {
	l.t.Helper()
	const far = "lan1"
	l.IP("link", "add", far, "type", "bridge")
	l.t.Cleanup(func() { l.IP("link", "del", far) })
	l.IP("link", "set", far, "up")
	var oneWay atomic.Int64
	var carrying sync.WaitGroup
	l.t.Cleanup(carrying.Wait) // after the taps are closed
	taps := [2]*os.File{l.tap("tap0", l.name), l.tap("tap1", far)}
	for i, from := range taps {
		type frame struct {
			due  time.Time
			data []byte
		}
		wire := make(chan frame, 1<<14)
		carrying.Go(func() {
			defer close(wire)
			for buffer := make([]byte, 1<<16); ; {
				n, err := from.Read(buffer)
				if err != nil {
					return
				}
				wire <- frame{time.Now().Add(time.Duration(oneWay.Load())), append([]byte(nil), buffer[:n]...)}
			}
		})
		carrying.Go(func() {
			for f := range wire {
				time.Sleep(time.Until(f.due))
				_, _ = taps[1-i].Write(f.data) // a frame may be lost
			}
		})
	}
	for _, host := range hosts {
		l.IP("link", "set", "v-"+host, "master", far)
	}
	return func(d time.Duration) { oneWay.Store(int64(d / 2)) }
}

// tap adds a port to a switch, and returns its frames.
func (l *LAN) tap(name, bridge string) *os.File {
	l.t.Helper()
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		l.t.Fatal(err)
	}
	request, _ := unix.NewIfreq(name) // the name is short enough
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	f := os.NewFile(uintptr(fd), name)
	if l.t.Cleanup(func() { f.Close() }); err != nil {
		l.t.Fatal(err)
	}
	l.IP("link", "set", name, "master", bridge, "up")
	return f
}
