package probe

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

func fineHost() Facts {
	return Facts{Kernel: "6.18.1", Arch: "amd64", Lockdown: "integrity", BTF: true, HostPIDs: true, Cost: Cost{Push: 400 * time.Nanosecond, Return: 4 * time.Microsecond}}
}

func TestCheck(t *testing.T) {
	f := func(change func(*Facts), name, have, do string) {
		t.Helper()
		h := fineHost()
		change(&h)
		r := Check(h)
		if r.Missing() != 1 {
			t.Errorf("%s: %d missing: %+v", name, r.Missing(), r.Needs)
		}
		for _, n := range r.Needs {
			if n.OK == (n.Do != "") {
				t.Errorf("%+v", n)
			}
			if !n.OK && (n.Name != name || !strings.Contains(n.Have, have) || !strings.Contains(n.Do, do)) {
				t.Errorf("%+v, want %s: %s: %s", n, name, have, do)
			}
		}
	}
	f(func(h *Facts) { h.Arch = "riscv64" }, "processor", "riscv64", "amd64 and arm64")
	f(func(h *Facts) { h.Missing = []string{"CAP_BPF", "CAP_SYSLOG"} }, "rights", "without CAP_BPF, CAP_SYSLOG", "sudo")
	f(func(h *Facts) { h.Lockdown = "confidentiality" }, "lockdown", "confidentiality", "integrity")
	f(func(h *Facts) { h.BTF = false }, "types of the kernel", "no", "CONFIG_DEBUG_INFO_BTF")
	nope := errors.New("nope")
	f(func(h *Facts) { h.Breakpoints, h.Kernel = nope, "5.10.0" }, "breakpoints", "nope", "Linux 5.15")
	f(func(h *Facts) { h.Ring = nope }, "ring buffer", "nope", "new enough")
	f(func(h *Facts) { h.GoLocks = nope }, "locks of Go", "nope", "new enough")
	f(func(h *Facts) { h.GoLocks, h.Kernel, h.Arch = nope, "5.15.0", "arm64" }, "locks of Go", "nope", "Linux 5.18")
	f(func(h *Facts) { h.Locks, h.Kernel = nope, "5.18.9" }, "lock tracepoints", "nope", "Linux 5.19")
	f(func(h *Facts) { h.Clock = &Refusal{"why", "what to do", nil} }, "clock", "why", "what to do")
	f(func(h *Facts) { h.Queue = nope }, "run queue", "nope", "new enough")
	f(func(h *Facts) { h.Net, h.Kernel = nope, "5.15.0" }, "sockets", "nope", "Linux 6.1")
	f(func(h *Facts) { h.Names = nope }, "kernel names", "hidden", "CAP_SYSLOG")
	f(func(h *Facts) { h.HostPIDs = false }, "process numbers", "a container's", "outside")
	if r := Check(fineHost()); r.Missing() != 0 || r.Cost == nil || r.Cost.Push != 400 {
		t.Errorf("%+v", r)
	}
}

func TestChosen(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		if got := chosen(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
	f("none [integrity] confidentiality\n", "integrity")
	f("[none] integrity confidentiality\n", "none")
	f("", "")
}

// TestRefusal wants the cause of an error and what helps, in place of the hints
// of libraries.
func TestRefusal(t *testing.T) {
	f := func(err error, lacking []string, lockdown, want string, rights bool) {
		t.Helper()
		got := refusal(fmt.Errorf("load: %w (MEMLOCK may be too low)", err), lacking, lockdown)
		if !strings.Contains(got.Error(), want) || strings.Contains(got.Error(), "MEMLOCK") || denied(got) != rights {
			t.Errorf("%v: %v, want %q", err, got, want)
		}
		if again := refusal(fmt.Errorf("more: %w", got), nil, ""); !strings.Contains(again.Error(), want) {
			t.Errorf("told twice: %v", again)
		}
	}
	verifier := &ebpf.VerifierError{Cause: unix.EACCES, Log: []string{"0: R1=ctx()", "R1 type=untrusted_ptr_ expected=sock_common", "processed 9 insns (limit 1000000)"}}
	f(verifier, nil, "none", "rejected the probe: R1 type=untrusted_ptr_ expected=sock_common", false)
	f(unix.EPERM, []string{"CAP_BPF", "CAP_PERFMON"}, "none", "without CAP_BPF, CAP_PERFMON: run pushctl with sudo", true)
	f(unix.EPERM, nil, "confidentiality", "lockdown=integrity", true)
	f(unix.EACCES, nil, "integrity", "container", true)
	f(ebpf.ErrNotSupported, nil, "none", "probe check", false)
	f(ebpf.ErrNotSupported, []string{"CAP_BPF"}, "none", "without CAP_BPF", true)
	plain := errors.New("plain")
	if refusal(plain, nil, "") != plain {
		t.Error("another error was changed")
	}
}
