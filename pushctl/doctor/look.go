package doctor

import (
	"bufio"
	"bytes"
	"cmp"
	"io/fs"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// look reads the machine.
type look struct {
	System
	procfs.FS
	pushd *procfs.Process // nil if none runs
}

func newLook(s System) *look {
	l := &look{System: s, FS: procfs.FS{FS: s.Root}}
	l.pushd = l.findNode()
	return l
}

// sysctl reads a number by its dotted name.
func (l *look) sysctl(name string) (int64, bool) { return l.Number(sysctlFile(name)) }

func sysctlFile(name string) string { return "proc/sys/" + strings.ReplaceAll(name, ".", "/") }

// findNode returns the running pushd, or nil. Among several, such as a shadow or the nodes of containers, it prefers
// System.Node, and then the one that listens on the default private or client port.
func (l *look) findNode() *procfs.Process {
	all, _ := l.Processes()
	nodes := slices.DeleteFunc(all, func(p procfs.Process) bool {
		name, _ := p.Name()
		return name != "pushd" && name != "pushfleetd"
	})
	if len(nodes) == 0 {
		return nil
	}
	if i := slices.IndexFunc(nodes, func(p procfs.Process) bool { return p.ID == l.Node }); i >= 0 {
		return &nodes[i]
	}
	if len(nodes) > 1 { // a search for a socket reads all descriptors of a process
		inodes, _ := l.listeners()
		if inode := cmp.Or(inodes[privatePort], inodes[clientPort]); inode != "" {
			if i := slices.IndexFunc(nodes, func(p procfs.Process) bool { return p.HasSocket(inode) }); i >= 0 {
				return &nodes[i]
			}
		}
	}
	return &nodes[0]
}

// unitDirs hold pushd.service and what overrides it, the stronger ones last.
func unitDirs() []string {
	return []string{"lib/systemd/system", "usr/lib/systemd/system", "etc/systemd/system", "run/systemd/system"}
}

// unitSetting returns the last value of a key of pushd.service, drop-ins
// included; "" when there is no unit or it does not say.
func (l *look) unitSetting(key string) (value string) {
	files := []string{}
	for _, dir := range unitDirs() {
		files = append(files, dir+"/pushd.service")
	}
	for _, dir := range unitDirs() {
		more, err := fs.Glob(l.Root, dir+"/pushd.service.d/*.conf")
		if err == nil {
			files = append(files, more...)
		}
	}
	for _, f := range files {
		b, err := fs.ReadFile(l.Root, f)
		if err != nil {
			continue
		}
		for s := bufio.NewScanner(bytes.NewReader(b)); s.Scan(); {
			if v, ok := strings.CutPrefix(strings.TrimSpace(s.Text()), key+"="); ok {
				value = v
			}
		}
	}
	return value
}
