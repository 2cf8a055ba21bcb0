package handover

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Variable tells a program that it is a successor, and how many sockets it has from
// its predecessor, from descriptor 3 on.
const Variable = "PUSHD_HANDOVER"

// Program is the file that this process was started from, by a path that still leads
// to what an upgrade has put there.
func Program() (string, error) {
	path, err := exec.LookPath(os.Args[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return "", fmt.Errorf("cannot find the executable: %w", err)
	}
	dir, err := os.Getwd()
	if strings.HasPrefix(path, "/") {
		return path, nil
	}
	return dir + "/" + path, err
}

// PinProgram makes a relative os.Args[0] absolute, for this process and its successors.
// Call it at the start: $PWD names the working directory through its symbolic links only
// until a deployment points one of them to the next release.
func PinProgram() {
	if path, err := exec.LookPath(os.Args[0]); (err == nil || errors.Is(err, exec.ErrDot)) && !filepath.IsAbs(path) {
		if program, err := Program(); err == nil {
			os.Args[0] = program
		}
	}
}

// Running reports whether this process was started from the file that is at path now.
func Running(path string) bool {
	self, err := os.Stat("/proc/self/exe")
	if err != nil {
		return false
	}
	other, err := os.Stat(path)
	return err == nil && os.SameFile(self, other)
}

// Start runs a program as the successor of this process: with its arguments and
// environment, and the other ends of links.
func Start(program string, links []*Link) (*exec.Cmd, error) {
	if ok, err := takesOver(program); err != nil {
		return nil, err
	} else if !ok { // it would start as one more node
		return nil, fmt.Errorf("%s is damaged, or is not a pushd that supports live upgrades: check it with --version before you stop the node", program)
	}
	cmd := exec.Command(program, os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = slices.DeleteFunc(reloadedEnvironment(), func(v string) bool {
		// They speak of descriptors and of the process that systemd has started.
		return strings.HasPrefix(v, "LISTEN_") || strings.HasPrefix(v, "WATCHDOG_PID=") || strings.HasPrefix(v, Variable+"=")
	})
	cmd.Env = append(cmd.Env, Variable+"="+strconv.Itoa(len(links)))
	for _, l := range links {
		fd, err := unix.FcntlInt(uintptr(l.FD), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return nil, err
		}
		f := os.NewFile(uintptr(fd), "handover")
		defer f.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	}
	return cmd, cmd.Start()
}

// takesOver tells whether a program knows Variable. It reads in pieces: whole it would be
// more than all else that a small node holds.
func takesOver(program string) (bool, error) {
	f, err := os.Open(program)
	if err != nil {
		return false, err
	}
	defer f.Close()
	b := make([]byte, 128<<10)
	for kept := 0; ; {
		n, err := f.Read(b[kept:])
		if bytes.Contains(b[:kept+n], []byte(Variable)) {
			return true, nil
		}
		if err == io.EOF {
			return false, nil
		} else if err != nil {
			return false, err
		}
		end := b[:kept+n]
		kept = copy(b, end[max(0, len(end)-len(Variable)):])
	}
}

// Inherited returns the links of a successor, nil for a process that is none.
func Inherited() ([]*Link, error) {
	text := os.Getenv(Variable)
	if text == "" {
		return nil, nil
	}
	os.Unsetenv(Variable)
	n, err := strconv.Atoi(text)
	if err != nil || n < 3 || n > 1<<10 {
		return nil, fmt.Errorf("%s has the invalid value %q: do not set this variable; pushd sets it during an upgrade", Variable, text)
	}
	links := make([]*Link, n)
	for i := range links {
		unix.CloseOnExec(3 + i)
		links[i] = &Link{FD: 3 + i}
	}
	return links, nil
}

// Refuse tells the predecessor, if there is one, why this program does not start.
func Refuse(links []*Link, why string) {
	if len(links) > 0 {
		_ = links[0].Say(KindFail, Encode(&Failure{Reason: strings.TrimSpace(why)}))
	}
}
