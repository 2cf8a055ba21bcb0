//go:build e2e

// Package e2e compares the predictions of pushctl tee with real nodes.
package e2e

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushctl/experiment/capacity"
)

// node is a pushd process. One RSA key serves its certificate and its tokens.
type node struct {
	*testprogram.Process
	api                    *pushdapi.Client
	private, plain, secure string
	key                    *rsa.PrivateKey
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// program returns the path of pushd or pushctl in $BIN, or else builds it.
func program(t testing.TB, name string) string {
	if dir := os.Getenv("BIN"); dir != "" { // for a planted lock, built with -tags plant
		return filepath.Join(dir, name)
	}
	return testprogram.Build(t, "plant/"+name, "-tags", "plant", "../../../"+name)
}

// startNode starts a node that suits a workload. A planted limit applies from the start.
func startNode(t testing.TB, w workload, limit capacity.Limit, flags ...string) *node {
	return startProgram(t, program(t, "pushd"), w, limit, flags...)
}

func startProgram(t testing.TB, pushd string, w workload, limit capacity.Limit, flags ...string) *node {
	dir := testprogram.ShortDir(t)
	listener, err := net.Listen("tcp", "127.200.0.1:0") // no client takes a port of this address
	check(t, err)
	n := &node{private: listener.Addr().String()}
	n.api = pushdapi.New(n.private, pushdapi.Options{})
	flags = slices.Concat(flags, n.credentials(t, dir, w, slices.Contains(flags, "--shadow")), []string{"--keeper", "off", "--loops", "1",
		"--listen", "127.0.0.1:0", "--private", n.private, "--admin-socket", dir + "/admin.sock", "--state-dir", dir + "/state/node",
		"--knob", "recorder.burst=0s", "--knob", "tap.cpu_percent_max=100"})
	if w.stored > 0 {
		flags = append(flags, "--inbox", "1")
	}
	tasks, plant := os.DevNull, ""
	switch limit {
	case capacity.LimitQuota:
		tasks = controlGroup(t, "cpu", "cpu.cfs_quota_us=10000", "cpu.max=10000") // of 100 ms
	case capacity.LimitMemory:
		tasks = controlGroup(t, "memory", "memory.limit_in_bytes=36M", "memory.max=36M")
	case capacity.LimitDisk:
		device := mountDisk(t, dir+"/state")
		tasks = controlGroup(t, "blkio", "blkio.throttle.write_iops_device="+device+" 600", "io.max="+device+" wiops=600")
		flags = append(flags, "--inbox-sync", "0s")
	case capacity.LimitLock:
		plant = "bottleneck"
	}

	cmd := exec.Command("/bin/sh", append([]string{"-c", `echo 0 >"$0" && exec "$@"`, tasks, pushd}, flags...)...)
	cmd.Env = []string{"PUSHD_CONFIG=/dev/null", "PUSHD_PLANT=" + plant}
	listener.Close()
	n.Process = testprogram.Spawn(t, cmd)
	t.Cleanup(n.Kill)
	testwait.For(time.Minute).Every(200*time.Millisecond).Until(t, "the node is ready", func() bool {
		s, err := n.api.Stats(t.Context())
		if err != nil || !s.Ready() || w.stored > 0 && (s.Inbox == nil || !s.Inbox.Ready) {
			return false
		}
		n.plain = s.Clients[0]
		n.secure = cmp.Or(s.ClientsTLS...)
		return true
	}, n.Log.String)
	return n
}

// credentials returns the flags for TLS and tokens. A shadow gets no key for tokens.
func (n *node) credentials(t testing.TB, dir string, w workload, shadow bool) []string {
	var err error
	n.key, err = rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	template := &x509.Certificate{DNSNames: []string{"localhost"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, n.key.Public(), n.key)
	check(t, err)
	check(t, os.WriteFile(dir+"/cert", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o600))
	check(t, os.WriteFile(dir+"/key", pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(n.key)}), 0o600))
	flags := []string{"--auth", "none"}
	if w.tokens && !shadow {
		flags = []string{"--auth", "jwt", "--auth-jwt-keys", dir + "/cert"}
	}
	if w.tls {
		flags = append(flags, "--listen-tls", "127.0.0.1:0", "--tls-cert", dir+"/cert", "--tls-key", dir+"/key")
	}
	return flags
}

// controlGroup makes a group with a setting FILE=VALUE for version 1 or 2, and returns its file of processes.
func controlGroup(t testing.TB, controller, v1, v2 string) string {
	parent, setting := "/sys/fs/cgroup", v2
	own, _ := os.ReadFile("/proc/self/cgroup")
	if found := regexp.MustCompile(`[:,]` + controller + `(?:,.*)?:(/.*)`).FindSubmatch(own); found != nil {
		parent = filepath.Join(parent, controller, string(found[1]))
		setting = v1
	}
	dir, err := os.MkdirTemp(parent, "bench-capacity-")
	if err != nil {
		t.Skip("needs root for a control group: ", err)
	}
	t.Cleanup(func() { check(t, os.Remove(dir)) })
	file, value, _ := strings.Cut(setting, "=")
	check(t, os.WriteFile(filepath.Join(dir, file), []byte(value), 0o600))
	return dir + "/cgroup.procs"
}

// mountDisk mounts a new loop device, and returns its numbers.
func mountDisk(t testing.TB, dir string) string {
	const script = `mkdir "$0" && truncate -s 4G "$0.img" && /sbin/mkfs.ext4 -q -O ^has_journal "$0.img" && mount -o loop,noinit_itable "$0.img" "$0"`
	if out, err := exec.Command("/bin/sh", "-c", script, dir).CombinedOutput(); err != nil {
		t.Skipf("needs root and a loop device: %s", out)
	}
	t.Cleanup(func() { check(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	var stat unix.Stat_t
	check(t, unix.Stat(dir, &stat))
	return fmt.Sprintf("%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev))
}

// pushctl runs a command, and decodes its result whatever the exit status is.
func pushctl(t testing.TB, result any, format string, args ...any) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program(t, "pushctl"), strings.Fields(fmt.Sprintf(format, args...)+" -o json")...)
	cmd.Env = []string{"HOME=" + t.TempDir()}
	var log bytes.Buffer
	cmd.Stderr = &log
	out, err := cmd.Output()
	if json.Unmarshal(out, result) != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &log)
	}
}
