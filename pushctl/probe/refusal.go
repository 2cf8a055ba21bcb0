package probe

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

// Refusal is why a kernel does not let a probe work, and what to do about it.
type Refusal struct {
	Why, Do string
	err     error
}

func (r *Refusal) Error() string { return r.Why + ": " + r.Do }

// Unwrap is the kernel's error where rights are missing, nil for other causes.
func (r *Refusal) Unwrap() error { return r.err }

// denied tells that the kernel may well be able to, and that somebody may not.
func denied(err error) bool { return errors.Is(err, unix.EPERM) || errors.Is(err, unix.EACCES) }

// needs tells the cause of an error of the kernel, in place of the hints of
// libraries, which blame RLIMIT_MEMLOCK for everything. Capabilities that the
// call needs and not every probe does are named.
func needs(err error, more ...string) error {
	return refusal(err, lacking(append([]string{"CAP_BPF", "CAP_PERFMON", "CAP_SYS_PTRACE"}, more...)...), lockdown())
}

func refusal(err error, lacking []string, lockdown string) error {
	var told *Refusal
	var v *ebpf.VerifierError
	switch {
	case err == nil, errors.As(err, &told):
		return err
	case errors.As(err, &v) && len(v.Log) > 0:
		return &Refusal{"the kernel's eBPF verifier rejected the probe: " + lastWords(v.Log), "this is not a permission problem; try another kernel, and report a bug with this message and the output of pushctl probe check", nil}
	case errors.Is(err, ebpf.ErrNotSupported) && slices.Contains(lacking, "CAP_BPF"): // it could not be tried
		return refusal(unix.EPERM, lacking, lockdown)
	case errors.Is(err, ebpf.ErrNotSupported):
		return &Refusal{fmt.Sprintf("%v by this kernel", ebpf.ErrNotSupported), "run pushctl probe check to see what is missing", ebpf.ErrNotSupported}
	case !denied(err):
		return err
	case len(lacking) > 0:
		return &Refusal{"not permitted without " + strings.Join(lacking, ", "), "run pushctl with sudo, or give it these capabilities", err}
	case lockdown == "confidentiality":
		return &Refusal{"this kernel is locked down, so eBPF programs cannot read its memory", "boot with lockdown=integrity", err}
	}
	return &Refusal{"not permitted, although pushctl has all required capabilities", "a container or a security module blocks the probe: run pushctl on the host", err}
}

// lastWords of the verifier say what it does not like.
func lastWords(log []string) string {
	for _, l := range slices.Backward(log) {
		if l = strings.TrimSpace(l); l != "" && !strings.HasPrefix(l, "processed ") {
			return l
		}
	}
	return "no reason given"
}

// perfNeeds is needs for perf events, which some distributions keep for
// CAP_SYS_ADMIN.
func perfNeeds(err error) error {
	if p := paranoid(); denied(err) && p > 2 && len(lacking("CAP_SYS_ADMIN")) > 0 {
		return &Refusal{fmt.Sprintf("not permitted without CAP_SYS_ADMIN, because kernel.perf_event_paranoid is %d", p), "run pushctl with sudo, give it this capability, or run sysctl kernel.perf_event_paranoid=2", err}
	}
	return needs(err)
}

// paranoid is kernel.perf_event_paranoid, 0 if it cannot be read.
func paranoid() int {
	b, _ := os.ReadFile("/proc/sys/kernel/perf_event_paranoid")
	n, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	return n
}

// lockdown is none, integrity or confidentiality; unknown where securityfs is
// not mounted.
func lockdown() string {
	b, err := os.ReadFile("/sys/kernel/security/lockdown")
	if err != nil {
		return "unknown"
	}
	return chosen(string(b))
}

// chosen reads the value in brackets of "none [integrity] confidentiality".
func chosen(s string) string {
	_, s, _ = strings.Cut(s, "[")
	s, _, _ = strings.Cut(s, "]")
	return s
}

// lacking returns those of some capabilities that this thread does not have.
func lacking(names ...string) []string {
	bits := map[string]int{"CAP_BPF": unix.CAP_BPF, "CAP_PERFMON": unix.CAP_PERFMON, "CAP_SYS_ADMIN": unix.CAP_SYS_ADMIN,
		"CAP_SYS_PTRACE": unix.CAP_SYS_PTRACE, "CAP_SYSLOG": unix.CAP_SYSLOG}
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if unix.Capget(&hdr, &data[0]) != nil {
		return names
	}
	return slices.DeleteFunc(names, func(name string) bool { return data[bits[name]/32].Effective>>(bits[name]%32)&1 != 0 })
}
