package doctor

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// descriptors finds the limit that counts: that of the running pushd, else of
// its unit, both below fs.nr_open.
func descriptors(l *look, p plan) []Finding {
	ceiling, ok := l.sysctl("fs.nr_open")
	if !ok {
		return unknown("descriptors", sysctlFile("fs.nr_open"))
	}
	have, from := l.fdLimit()
	f := Finding{Check: "descriptors", State: Fine, Have: count(have) + ", " + from, Need: count(p.fds)}
	switch {
	case from == "":
		f.Have, f.State, f.Why = "–", Unknown, "pushd is not running here and has no systemd unit, so it will inherit the limit of the process that starts it (ulimit -n)"
	case have < p.fds && from == fromShell:
		f.State, f.Why = Stop, "pushd is not running here and has no systemd unit, so it would inherit this limit: install the package, or raise the limit with ulimit -n"
	case have < p.fds:
		f.State, f.Why = Stop, "each connection needs a file descriptor; if the limit cannot be raised, --unshare-files gives each event loop its own descriptor table"
		f.Fixes = setUnit("LimitNOFILE", roundUp(p.fds))
	}
	top := Finding{Check: "fs.nr_open", State: Fine, Have: count(ceiling), Need: count(p.fds)}
	if ceiling < p.fds || ceiling < have && from == fromUnit {
		top.State, top.Why = Stop, "a higher open-file limit is silently reduced to this value; systemd reduces it to systemd's own limit"
		top.Fixes = setSysctl("fs.nr_open", roundUp(max(p.fds, 1<<20)))
		if ceiling >= p.fds {
			top.State = Warn
		}
	}
	return []Finding{f, top}
}

const (
	fromProcess = "in the running pushd"
	fromUnit    = "in pushd.service"
	fromShell   = "in this shell"
)

// fdLimit returns the limit of pushd and where it is from, "" when unknown.
func (l *look) fdLimit() (int64, string) {
	if l.pushd != nil {
		if n, ok := l.pushd.HardLimit("Max open files"); ok {
			return n, fromProcess
		}
	}
	text := l.unitSetting("LimitNOFILE")
	soft, hard, two := strings.Cut(text, ":")
	if !two {
		hard = soft
	}
	if hard == "infinity" {
		return procfs.Unlimited, fromUnit
	}
	if n, err := strconv.ParseInt(hard, 10, 64); err == nil {
		return n, fromUnit
	}
	if n, ok := l.Self().HardLimit("Max open files"); ok {
		return n, fromShell
	}
	return 0, ""
}

// openFiles looks at the files of the whole machine.
func openFiles(l *look, p plan) []Finding {
	v := l.Numbers("proc/sys/fs/file-nr")
	if len(v) != 3 {
		return unknown("fs.file-max", "proc/sys/fs/file-nr")
	}
	used, most := v[0], v[2]
	f := Finding{Check: "fs.file-max", State: Fine, Have: count(most) + ", used " + count(used), Need: count(used + p.fds)}
	if used+p.fds > most {
		f.State, f.Why = Stop, "this is the limit of open files for the whole machine"
		f.Fixes = setSysctl("fs.file-max", roundUp(used+p.fds))
	}
	return one(f)
}

// comeBackMost is how long all clients may take to be back after a restart.
const comeBackMost = time.Minute

// handshakes tells how long all clients take to come back by TLS. pushd gives
// their handshakes half of the processors.
func handshakes(l *look, p plan) []Finding {
	if !p.tls {
		return nil
	}
	text, _ := l.Text("proc/cpuinfo")
	cores := strings.Count("\n"+text, "\nprocessor")
	if cores == 0 {
		return unknown("handshakes", "proc/cpuinfo")
	}
	usable := float64(max(1, cores/2))
	if l.pushd != nil {
		usable = min(usable, cmp.Or(l.pushd.Cgroups().CPUQuota(), usable))
	}
	took := time.Duration(float64(p.conns) * float64(handshake) / usable)
	f := Finding{Check: "handshakes", State: Fine, Have: "all reconnect in " + units.Seconds(took.Seconds()), Need: units.Seconds(comeBackMost.Seconds())}
	if took > comeBackMost {
		f.State = Warn
		f.Why = "after a restart, clients wait this long for their TLS handshake, or four times as long with an RSA key: use ECDSA keys, more cores, or more nodes"
	}
	return one(f)
}

// processors looks for a quota that makes pushd wait for a core.
func processors(l *look, _ plan) []Finding {
	text, _ := l.Text("proc/cpuinfo")
	cores := strings.Count("\n"+text, "\nprocessor")
	f := Finding{Check: "processors", State: Fine, Have: count(int64(cores))}
	if cores == 0 {
		f.Have = "–"
	}
	if l.pushd == nil {
		return one(f)
	}
	if quota := l.pushd.Cgroups().CPUQuota(); quota > 0 {
		f.Have += fmt.Sprintf(", quota %.0f %%", 100*quota)
		f.State, f.Why = Warn, "a process that has used up its quota is paused for the rest of the period, up to 100 ms, which delays all its clients"
		f.Fixes = setUnit("CPUQuota", "")
	}
	return one(f)
}

// backlogs are the two queues in front of accept.
func backlogs(l *look, _ plan) (found []Finding) {
	for _, name := range []string{"net.core.somaxconn", "net.ipv4.tcp_max_syn_backlog"} {
		n, ok := l.sysctl(name)
		if !ok {
			found = append(found, unknown(name, sysctlFile(name))...)
			continue
		}
		f := Finding{Check: name, State: Fine, Have: count(n), Need: count(backlog)}
		if n < backlog {
			f.State, f.Why = Warn, "when many clients reconnect at once, the clients beyond this limit wait seconds before they retry"
			f.Fixes = setSysctl(name, 65535)
		}
		found = append(found, f)
	}
	return found
}

// socketMemory wants a page of buffer for a tenth of the connections before
// the kernel squeezes all of them. Idle ones take none of it.
func socketMemory(l *look, p plan) []Finding {
	const name = "net.ipv4.tcp_mem"
	v := l.Numbers(sysctlFile(name))
	if len(v) != 3 {
		return unknown(name, sysctlFile(name))
	}
	need := p.conns / 10
	f := Finding{Check: name, State: Fine, Have: units.Bytes(v[1]*pageBytes()) + " until pressure", Need: units.Bytes(need * pageBytes())}
	if v[1] < need {
		f.State, f.Why = Warn, "if every tenth connection has one page queued, the kernel starts to drop packets on all connections"
		f.Fixes = setSysctl(name, fmt.Sprintf("%d %d %d", max(v[0], need*3/4), need, max(v[2], need*3/2)))
	}
	return one(f)
}

// conntrack is full silently: packets of new connections are dropped.
func conntrack(l *look, p plan) []Finding {
	const name = "net.netfilter.nf_conntrack_max"
	most, ok := l.sysctl(name)
	if !ok {
		return one(Finding{Check: "nf_conntrack", State: Fine, Have: "not in use"})
	}
	used, _ := l.sysctl("net.netfilter.nf_conntrack_count")
	f := Finding{Check: "nf_conntrack", State: Fine, Have: count(most) + ", used " + count(used), Need: count(used + p.conns)}
	if used+p.conns > most {
		f.State, f.Why = Stop, "the firewall tracks every connection, and drops new connections when its table is full; a notrack rule for the client port avoids this limit"
		f.Fixes = setSysctl(name, roundUp(used+p.conns))
	}
	return one(f)
}

// localPorts matter to clients and proxies on this machine only.
func localPorts(l *look, p plan) []Finding {
	const name = "net.ipv4.ip_local_port_range"
	v := l.Numbers(sysctlFile(name))
	if len(v) != 2 {
		return unknown(name, sysctlFile(name))
	}
	have := v[1] - v[0] + 1
	f := Finding{Check: "local ports", State: Fine, Have: count(have)}
	if have < p.conns {
		f.Need = count(p.conns) + " via a proxy"
		f.State, f.Why = Warn, "direct clients are not affected. This range limits the connections of a local proxy per pair of addresses: let pushd listen on several addresses in 127.0.0.0/8, or widen the range"
		if have < 60_000 {
			f.Fixes = setSysctl(name, "1024 65535")
		}
	}
	return one(f)
}

// listenState is TCP_LISTEN in /proc/net/tcp.
const listenState = "0A"

// The default ports of pushd.
const (
	clientPort  = 7400
	privatePort = 7401
)

// ports looks who listens where pushd and the keeper want to.
func ports(l *look, _ plan) (found []Finding) {
	inodes, ok := l.listeners()
	if !ok {
		return unknown("ports", "proc/net/tcp")
	}
	for _, p := range []struct {
		port      int
		what, key string
	}{{clientPort, "clients", "listen"}, {privatePort, "private", "private"}, {7410, "keeper API", "keeper_api"}, {7411, "keepers", "keeper_raft"}} {
		f := Finding{Check: fmt.Sprintf("port %d", p.port), State: Fine, Have: "free, for " + p.what}
		if inode := inodes[p.port]; inode != "" {
			owner := l.owner(inode)
			f.Have = owner
			switch name, _, _ := strings.Cut(owner, "["); name {
			case "pushd", "pushfleetd", "keeper", "systemd":
			case "":
				f.Have, f.State, f.Why = "taken", Unknown, "the port is used by a process that only root can identify: run sudo pushctl doctor"
			default:
				f.State, f.Why = Warn, fmt.Sprintf("pushd cannot use this port for %s: stop the other program, or choose another port with %s in /etc/pushd/pushd.toml", p.what, p.key)
			}
		}
		found = append(found, f)
	}
	return found
}

// listeners maps ports to the inodes of their sockets.
func (l *look) listeners() (map[int]string, bool) {
	out := map[int]string{}
	seen := false
	for _, name := range []string{"proc/net/tcp", "proc/net/tcp6"} {
		text, ok := l.Text(name)
		seen = seen || ok
		for line := range strings.Lines(text) {
			words := strings.Fields(line)
			if len(words) < 10 || words[3] != listenState {
				continue
			}
			_, hex, _ := strings.Cut(words[1], ":")
			if port, err := strconv.ParseInt(hex, 16, 32); err == nil {
				out[int(port)] = words[9]
			}
		}
	}
	return out, seen
}

// owner finds the process that has a socket open: "nginx[123]", "" if it cannot
// be seen.
func (l *look) owner(inode string) string {
	all, _ := l.Processes()
	for _, p := range all {
		if p.HasSocket(inode) {
			name, _ := p.Name()
			return fmt.Sprintf("%s[%d]", name, p.ID)
		}
	}
	return ""
}
