// Package doctor holds a machine against a number of planned connections. It
// reads /proc, /sys and unit files below a root and changes nothing; what it
// finds are sentences with the exact lines that would help.
package doctor

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/units"
)

// What one connection takes, measured with users who have tokens, rooms and messages (docs/benchmarks.md):
// pushd's own memory, and the kernel's for the socket, in bytes.
const (
	ownBytes    = 4300
	kernelBytes = 4700
	// tlsBytes is what TLS 1.3 adds for an idle connection, and handshake the
	// processor time of one with an ECDSA key.
	tlsBytes  = 300
	handshake = 400 * time.Microsecond
	// reserveFDs is what a node opens beside connections.
	reserveFDs = 512
	// backlog is how many connections pushd lets wait to be accepted.
	backlog = 4096
)

// State is how bad a finding is.
type State string

// The states. Only Stop keeps the planned connections from being reached.
const (
	Fine    State = "fine"
	Warn    State = "warn"
	Stop    State = "stop"
	Unknown State = "unknown" // the machine does not tell
)

// Finding is the result of one check.
type Finding struct {
	Check string `json:"check"`
	State State  `json:"state"`
	Have  string `json:"have"`
	Need  string `json:"need,omitempty"`
	Why   string `json:"why,omitempty"` // what follows from it; empty when fine
	Fixes []Fix  `json:"fixes,omitempty"`
}

// Fix is one line to write, and where. Nothing is written by this package.
type Fix struct {
	File string `json:"file"`           // to write it to
	Head string `json:"head,omitempty"` // section of the file, such as [Service]
	Line string `json:"line"`
	Then string `json:"then,omitempty"` // command that makes it act
}

// Report is what the doctor says.
type Report struct {
	Conns       int64     `json:"conns"`
	MemoryBytes int64     `json:"memory_bytes"` // that they take, pushd's and the kernel's
	Descriptors int64     `json:"descriptors"`
	Stops       int       `json:"stops"`
	Warnings    int       `json:"warnings"`
	Findings    []Finding `json:"findings"`
}

// System is the machine to look at.
type System struct {
	Root fs.FS // the whole file system
	// Clock says whether the kernel's clock is kept right by somebody, and by
	// how much it may be off.
	Clock func() (synced bool, off time.Duration, err error)
	UID   int // of whoever asks
	Node  int // the process ID of the node to examine, or 0 to search for one
}

// plan is what the checks compare with.
type plan struct {
	conns, bytes, fds int64
	each              int64 // bytes of a connection in pushd
	tls               bool  // the clients speak it
}

// Examine holds the machine against so many connections to one pushd, which speak
// TLS with it or do not.
func Examine(s System, conns int64, tls bool) Report {
	p := plan{conns: conns, fds: conns + reserveFDs, each: ownBytes, tls: tls}
	if tls {
		p.each += tlsBytes
	}
	p.bytes = conns * (p.each + kernelBytes)
	l := newLook(s)
	r := Report{Conns: conns, MemoryBytes: p.bytes, Descriptors: p.fds}
	for _, check := range []func(*look, plan) []Finding{
		memory, cgroupMemory, descriptors, openFiles, processors, handshakes,
		backlogs, socketMemory, conntrack, localPorts, ports,
		clock, swap, hugePages, overcommit, probes,
	} {
		r.Findings = append(r.Findings, check(l, p)...)
	}
	for _, f := range r.Findings {
		switch f.State {
		case Stop:
			r.Stops++
		case Warn:
			r.Warnings++
		}
	}
	return r
}

// one is the usual result of a check.
func one(f Finding) []Finding { return []Finding{f} }

// unknown says that a file which tells is not there.
func unknown(check, path string) []Finding {
	return one(Finding{Check: check, State: Unknown, Have: "–", Why: "/" + path + " cannot be read"})
}

// Where the lines go.
const (
	sysctlPath = "/etc/sysctl.d/90-pushfleet.conf"
	dropIn     = "/etc/systemd/system/pushd.service.d/limits.conf"
	tmpfile    = "/etc/tmpfiles.d/pushfleet-thp.conf"
	reload     = "systemctl daemon-reload && systemctl restart pushd"
)

func setSysctl(name string, value any) []Fix {
	return []Fix{{File: sysctlPath, Line: fmt.Sprintf("%s = %v", name, value), Then: "sysctl --system"}}
}

func setUnit(key string, value any) []Fix {
	return []Fix{{File: dropIn, Head: "[Service]", Line: fmt.Sprintf("%s=%v", key, value), Then: reload}}
}

// roundUp makes a limit that need not be changed again soon: the next power of
// two.
func roundUp(n int64) int64 {
	p := int64(1)
	for p < n {
		p <<= 1
	}
	return p
}

// count writes a number, or that there is no limit.
func count(n int64) string {
	if n >= 1<<60 {
		return "no limit"
	}
	return units.Count(n)
}

func clock(l *look, _ plan) []Finding {
	synced, off, err := l.Clock()
	switch {
	case err != nil:
		return one(Finding{Check: "clock", State: Unknown, Have: "–", Why: err.Error()})
	case !synced:
		return one(Finding{Check: "clock", State: Warn, Have: "not synchronised", Why: "token expiry, knob deadlines and comparisons between nodes depend on the clock: install chrony, or systemctl enable --now systemd-timesyncd"})
	}
	return one(Finding{Check: "clock", State: Fine, Have: fmt.Sprintf("synchronised, at most %s off", off.Round(time.Millisecond))})
}

// Capabilities that loading programs into the kernel needs.
const (
	capSysAdmin = 21
	capPerfmon  = 38
	capBPF      = 39
)

// probes says whether pushctl probe could work here. Nothing of it keeps
// connections away.
func probes(l *look, _ plan) []Finding {
	f := Finding{Check: "probes", State: Fine, Have: "possible"}
	switch {
	case !l.exists("sys/kernel/btf/vmlinux"):
		f.Have, f.Why = "no BTF", "pushctl probe needs a kernel with BTF type information (CONFIG_DEBUG_INFO_BTF)"
	case l.lockedDown():
		f.Have, f.Why = "locked down", "the kernel is in confidentiality lockdown, which blocks probes"
	case !l.exists("sys/kernel/tracing/events") && !l.exists("sys/kernel/debug/tracing/events"):
		f.Have, f.Why = "no tracefs", "pushctl probe needs tracepoints: mount -t tracefs tracefs /sys/kernel/tracing"
	case l.UID != 0 && !l.may(capSysAdmin) && !(l.may(capBPF) && l.may(capPerfmon)):
		f.Have, f.Why = "no permission", "pushctl probe loads eBPF programs into the kernel: run it with sudo"
	}
	if f.Why != "" {
		f.State = Warn
	}
	return one(f)
}

func (l *look) exists(name string) bool {
	file, err := l.Root.Open(name)
	if err == nil {
		file.Close()
	}
	return err == nil
}

func (l *look) lockedDown() bool {
	text, _ := l.Text("sys/kernel/security/lockdown")
	return strings.Contains(text, "[confidentiality]")
}

// may tells whether whoever asks has a capability.
func (l *look) may(capability uint) bool {
	set, err := strconv.ParseUint(strings.Join(l.Self().Status().Words("CapEff"), ""), 16, 64)
	return err == nil && set>>capability&1 == 1
}
