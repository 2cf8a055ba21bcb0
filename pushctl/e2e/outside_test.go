//go:build e2e

package e2e

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// foreignPort is free in the network namespace that each server gets.
const foreignPort = 7000

// foreign is a push server of another project, with just enough of its protocol.
type foreign struct {
	name      string
	command   func(t *testing.T) []string
	subscribe string // sent by a subscriber
	greet     string // sent once by the publisher
	publish   func(payload string) string
}

// mqttConnect starts a clean session without a client ID and without keep-alive.
const mqttConnect = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"

var (
	nginx = foreign{
		name: "nginx",
		command: func(t *testing.T) []string {
			config := fmt.Sprintf(`load_module %s; daemon off; user root; worker_processes 2; pid /var/lib/nginx/pid; events {}
http { access_log off; keepalive_requests 1000000;
  server { listen 127.0.0.1:%d;
    location /sub { nchan_subscriber eventsource; nchan_channel_id news; nchan_subscriber_first_message newest; }
    location /pub { nchan_publisher; nchan_channel_id news; } } }`, unpacked(t, "lib/nginx/modules/ngx_nchan_module.so"), foreignPort)
			// The push module insists on /var/lib/nginx, so nginx gets a private /var/lib.
			return []string{"unshare", "--mount", "sh", "-c", `mount -t tmpfs tmpfs /var/lib && mkdir /var/lib/nginx && exec "$@"`, "sh",
				tool(t, unpacked(t, "sbin/nginx")), "-e", "stderr", "-c", writeFile(t, config)}
		},
		subscribe: "GET /sub HTTP/1.1\r\nHost: test\r\nAccept: text/event-stream\r\n\r\n",
		publish: func(p string) string {
			return fmt.Sprintf("POST /pub HTTP/1.1\r\nHost: test\r\nContent-Length: %d\r\n\r\n%s", len(p), p)
		},
	}
	mosquitto = foreign{
		name: "mosquitto",
		command: func(t *testing.T) []string {
			libraries, _ := filepath.Glob(unpacked(t, "lib/*-linux-gnu"))
			config := fmt.Sprintf("user root\nlistener %d 127.0.0.1\nallow_anonymous true\n", foreignPort)
			return []string{"env", "LD_LIBRARY_PATH=" + strings.Join(libraries, ":"), tool(t, unpacked(t, "sbin/mosquitto")), "-c", writeFile(t, config)}
		},
		subscribe: mqttConnect + "\x82\x09\x00\x01\x00\x04news\x00",
		greet:     mqttConnect,
		publish: func(p string) string {
			return string(binary.AppendUvarint([]byte{0x30}, uint64(6+len(p)))) + "\x00\x04news" + p
		},
	}
	natsServer = foreign{
		name: "nats-server",
		command: func(t *testing.T) []string {
			path := filepath.Join(t.TempDir(), "nats-server")
			if err := build(path, "", "github.com/nats-io/nats-server/v2"); err != nil {
				t.Fatal(err)
			}
			// The test's clients answer no pings. A wildcard listener is an IPv6 socket.
			return []string{path, "-p", strconv.Itoa(foreignPort), "-c", writeFile(t, "ping_max: 1000\nwrite_deadline: \"10m\"\n")}
		},
		subscribe: "CONNECT {\"verbose\":false}\r\nSUB news 1\r\n",
		greet:     "CONNECT {\"verbose\":false}\r\n",
		publish:   func(p string) string { return fmt.Sprintf("PUB news %d\r\n%s\r\n", len(p), p) },
	}
)

// unpacked is the path of a file that scripts/test-deps.sh unpacks.
func unpacked(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs("../../.tools/servers/usr/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// running is a foreign server in network and PID namespaces of its own, as in a container.
type running struct {
	foreign
	*node // for its network namespace
	t     *testing.T
}

// start runs the server, and publishes to it until the test ends.
func (f foreign) start(t *testing.T) *running {
	t.Helper()
	args := append(ownNetwork(t, "ip link set lo mtu 1500"), f.command(t)...)
	r := &running{f, &node{alone: true, log: new(testprogram.Log), client: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), foreignPort)}, t}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = r.log, r.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Setpgid: true}
	p := testprogram.Spawn(t, cmd)
	r.pid = cmd.Process.Pid
	var publishing sync.WaitGroup
	t.Cleanup(func() {
		p.Kill() // the workers end with their PID namespace
		publishing.Wait()
	})
	publisher := r.open(f.greet, true)
	publishing.Go(func() { // ends when the connection closes
		message := f.publish(strings.Repeat("x", 1000))
		for range time.Tick(10 * time.Millisecond) {
			if _, err := io.WriteString(publisher, message); err != nil {
				return
			}
		}
	})
	return r
}

// open connects a client that sends a text, and then reads everything or nothing.
func (r *running) open(text string, reads bool) (c net.Conn) {
	r.t.Helper()
	buffer := 4096
	if reads {
		buffer = 0
	}
	eventually(r.t, r.name+" listens", func() bool {
		var err error
		c, err = r.dial(r.client, buffer)
		return err == nil
	}, r.log.String)
	r.t.Cleanup(func() { c.Close() })
	if _, err := io.WriteString(c, text); err != nil {
		r.t.Fatal(err)
	}
	if reads {
		go io.Copy(io.Discard, c) // ends when the connection closes
	}
	return c
}

func (r *running) signal(pid int, s syscall.Signal) {
	r.t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		r.t.Fatal(err)
	}
}

// outsideVerdict is the output of why --pid.
type outsideVerdict struct {
	PID, Processes int
	Kind, Cause    string
	Stopped        []int
	Explained      []explainedPeer
}

type explainedPeer struct {
	Peer, Kind, Cause string
	PID               int
	Seen              struct {
		Socket struct {
			Acked uint64 `json:"acked_bytes"`
		}
	}
}

// verdict repeats why --pid until its verdict is as wanted. On a busy machine,
// a healthy client or server may really be slow for a while.
func (r *running) verdict(what string, wanted func(*outsideVerdict) bool, args ...string) (v outsideVerdict) {
	r.t.Helper()
	var out string
	eventually(r.t, "why names "+what, func() bool {
		var errs string
		var code int
		out, errs, code = pushctl(r.t, slices.Concat([]string{"why", "-o", "json", "--pid", strconv.Itoa(r.pid), "--for", "1s"}, args)...)
		v = outsideVerdict{}
		if err := json.Unmarshal([]byte(out), &v); err != nil || code != 0 {
			r.t.Fatalf("pushctl why: exit %d: %v\n%s%s", code, err, out, errs)
		}
		return wanted(&v)
	}, func() string { return out }, r.log.String)
	return v
}

// blames accepts a verdict that holds back only the client c, for this reason.
func blames(c net.Conn, kind, cause string) func(*outsideVerdict) bool {
	return func(v *outsideVerdict) bool {
		return v.Kind == kind && v.Cause == cause && len(v.Explained) == 1 && v.Explained[0].Peer == c.LocalAddr().String()
	}
}

func receives(v *outsideVerdict) bool {
	return v.Kind == "healthy" && v.Explained[0].Seen.Socket.Acked > 10_000
}

func TestWhyNamesTheCauseOnOtherServers(t *testing.T) {
	t.Parallel()
	for _, f := range []foreign{natsServer, nginx, mosquitto} {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			r := f.start(t)
			reader := r.open(f.subscribe, true)
			r.verdict("a healthy reader", receives, reader.LocalAddr().String())

			stalled := r.open(f.subscribe, false)
			r.verdict("the stalled reader", blames(stalled, "client", "stalled"))
			stalled.Close()

			r.signal(-r.pid, syscall.SIGSTOP)
			r.verdict("the stopped server", func(v *outsideVerdict) bool {
				return v.Kind == "server" && v.Cause == "stopped" && len(v.Stopped) == v.Processes
			})
			r.signal(-r.pid, syscall.SIGCONT)

			loss := rule(fmt.Sprintf("tcp dport %d numgen inc mod 10 0 drop", reader.LocalAddr().(*net.TCPAddr).Port))
			if err := r.inside(func() error { return exec.Command("sh", "-c", loss).Run() }); err != nil {
				t.Fatal(err)
			}
			r.verdict("the lossy network", blames(reader, "network", "loss"), "--for", "2s")
		})
	}
}

func TestWhyFindsAStoppedWorker(t *testing.T) {
	t.Parallel()
	r := nginx.start(t)
	reader := r.open(nginx.subscribe, true)
	v := r.verdict("a healthy reader", func(v *outsideVerdict) bool { return receives(v) && v.Processes == 3 }, reader.LocalAddr().String())
	master, worker := r.pid, v.Explained[0].PID
	if worker == 0 || worker == master {
		t.Fatalf("the connection belongs to process %d, want a worker of %d", worker, master)
	}

	r.signal(master, syscall.SIGSTOP)
	r.verdict("no fault while only the master is stopped", func(v *outsideVerdict) bool {
		return v.Kind == "healthy" && slices.Equal(v.Stopped, []int{master})
	})
	r.signal(master, syscall.SIGCONT)

	r.signal(worker, syscall.SIGSTOP)
	r.pid = worker // any process stands for the whole server
	r.verdict("the stopped worker", func(v *outsideVerdict) bool {
		return v.PID == master && v.Cause == "stopped" && slices.Equal(v.Stopped, []int{worker}) &&
			slices.ContainsFunc(v.Explained, func(e explainedPeer) bool { return e.PID == worker && e.Cause == "stopped" })
	})
}

func TestMissingRightsAreNamed(t *testing.T) {
	t.Parallel()
	r := mosquitto.start(t)
	program, err := os.Open(filepath.Join(bin, "pushctl")) // its folder may be closed to other users
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	f := func(want string, capabilities ...uintptr) {
		t.Helper()
		cmd := exec.Command("/proc/self/fd/3", "why", "--pid", strconv.Itoa(r.pid), "--for", "500ms")
		cmd.Dir, cmd.ExtraFiles = "/", []*os.File{program}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}, AmbientCaps: capabilities}
		out, err := cmd.CombinedOutput()
		if !strings.Contains(string(out), want) || (err != nil) != strings.Contains(want, "missing") {
			t.Errorf("with the capabilities %v: %v\n%s\nwant %q", capabilities, err, out, want)
		}
	}
	f("missing CAP_SYS_PTRACE and CAP_DAC_READ_SEARCH;")
	f("missing CAP_SYS_PTRACE;", unix.CAP_DAC_READ_SEARCH)
	f("missing CAP_DAC_READ_SEARCH;", unix.CAP_SYS_PTRACE, unix.CAP_SYS_ADMIN)
	f(fmt.Sprintf("network namespace of process %d: missing CAP_SYS_ADMIN;", r.pid), unix.CAP_SYS_PTRACE, unix.CAP_DAC_READ_SEARCH)
	f("from the kernel's sockets", unix.CAP_SYS_PTRACE, unix.CAP_DAC_READ_SEARCH, unix.CAP_SYS_ADMIN)
}
