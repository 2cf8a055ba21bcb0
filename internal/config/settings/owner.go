//go:build linux

package settings

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"
)

// AsOwner runs the command of this process once more as the user whose the state
// directory is, when we are root and that is somebody else: a service must be
// able to read what is checked for it, and to write what is changed for it. did
// is false when there is nothing to do.
func AsOwner(program, dir string, w World) (exit int, did bool) {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return 0, false
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 {
		return 0, false
	}
	who := &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}
	name := strconv.FormatUint(uint64(owner.Uid), 10)
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
		groups, _ := u.GroupIds() // without them it may read less, and say so
		for _, g := range groups {
			if id, err := strconv.ParseUint(g, 10, 32); err == nil {
				who.Groups = append(who.Groups, uint32(id))
			}
		}
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0], cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Args[0], os.Stdin, w.Stdout, w.Stderr
	cmd.Env = append(os.Environ(), "STATE_DIRECTORY="+dir, "RUNTIME_DIRECTORY="+RuntimeDir(w.Getenv, 0, program))
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: who, Pdeathsig: syscall.SIGTERM}
	err = cmd.Run()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		fmt.Fprintf(w.Stderr, "%s: the command ran as user %s, the owner of %s\n", program, name, dir)
		return max(failed.ExitCode(), ExitFailed), true
	}
	if err != nil {
		fmt.Fprintf(w.Stderr, "%s: cannot run as user %s, the owner of %s: %s; run the command as that user\n", program, name, dir, err)
		return ExitFailed, true
	}
	return ExitFine, true
}
