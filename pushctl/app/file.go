package app

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/system/osfile"
)

// Permissions for WriteFile.
const (
	Shared  fs.FileMode = 0o666 // less the umask; an existing file keeps its mode and owner
	Private fs.FileMode = 0o600 // also applies to an existing file
)

// WriteFile writes a file that the user has named, or does nothing without a name. It follows symbolic
// links, and streams into pipes and devices. A regular file changes only after write has succeeded.
func WriteFile(name string, perm fs.FileMode, write func(io.Writer) error) error {
	if name == "" {
		return nil
	}
	old, err := os.Stat(name)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return cannotWrite(name, err)
	case err == nil && !old.Mode().IsRegular():
		err = writeStream(name, old, write)
	default:
		err = writeRegular(name, old, perm, write)
	}
	// These errors are not wrapped, because Run takes them for a normal end of the output.
	switch {
	case errors.Is(err, syscall.EPIPE):
		return fmt.Errorf("cannot write all of %s: the pipe was closed; check the program that reads it", name)
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("interrupted before %s was complete: run the command again", name)
	}
	return err
}

// WriteFile is the function WriteFile for a command that also prints a summary. If the file is the
// standard output, as /dev/stdout is, the summary goes to standard error.
func (o *Options) WriteFile(name string, perm fs.FileMode, write func(io.Writer) error) error {
	out, ok := o.Data().(*os.File)
	if !ok || !isSameFile(out, name) {
		return WriteFile(name, perm, write)
	}
	err := write(out)
	o.Out = o.Err
	return err
}

// isSameFile is false for terminals and /dev/null, where a summary does no harm.
func isSameFile(f *os.File, name string) bool {
	open, openErr := f.Stat()
	named, namedErr := os.Stat(name)
	return openErr == nil && namedErr == nil && os.SameFile(open, named) && open.Mode()&fs.ModeCharDevice == 0
}

// Content returns a function for WriteFile that writes data.
func Content(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

// Writable checks that a file can be written, before a command spends time on its content.
// It changes nothing, and does not try pipes and devices.
func Writable(name string) error {
	st, err := os.Stat(name)
	if name == "" || err == nil && !st.Mode().IsRegular() && !st.IsDir() {
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return f.Close()
	}
	target, _ := followLinks(name)
	f, err := os.OpenFile(target, os.O_CREATE|os.O_EXCL|os.O_WRONLY, Shared)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(target))
}

func cannotWrite(name string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok { // its path may be that of the temporary file
		err = failed.Err
	}
	return fmt.Errorf("cannot write %s: %w: choose a writable file in an existing directory", name, err)
}

// writeStream waits until a named pipe has a reader. It polls, because a signal does not end a blocking open.
func writeStream(name string, info fs.FileInfo, write func(io.Writer) error) error {
	ctx, stop := untilInterrupted()
	defer stop()
	f, err := os.OpenFile(name, os.O_WRONLY|syscall.O_NONBLOCK, 0)
	for errors.Is(err, syscall.ENXIO) && info.Mode()&fs.ModeNamedPipe != 0 && ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
		f, err = os.OpenFile(name, os.O_WRONLY|syscall.O_NONBLOCK, 0)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), cannotWrite(name, err))
	}
	defer context.AfterFunc(ctx, func() { f.Close() })()
	err = errors.Join(write(f), f.Close())
	return cmp.Or(ctx.Err(), err)
}

// linksMax is the kernel's limit for a chain of symbolic links.
const linksMax = 40

// followLinks returns the end of a chain of links, which need not exist. descriptor reports that the
// chain leads to an open file, as /dev/fd/3 does.
func followLinks(name string) (target string, descriptor bool) {
	for range linksMax {
		dir, _ := filepath.Split(name) // not cleaned: ".." may follow a link
		resolved, _ := filepath.EvalSymlinks(dir)
		if resolved == "/dev/fd" || strings.HasPrefix(resolved, "/proc/") && filepath.Base(resolved) == "fd" {
			return name, true
		}
		next, err := os.Readlink(name)
		if err != nil {
			break
		}
		name = next
		if !filepath.IsAbs(next) {
			name = dir + next
		}
	}
	return name, false
}

// writeRegular fills a temporary file, and then renames it. Where a rename is impossible or would bypass
// the existing file old, it copies the content into that file.
func writeRegular(name string, old fs.FileInfo, perm fs.FileMode, write func(io.Writer) error) error {
	private := perm == Private
	if old != nil && !private {
		if err := Writable(name); err != nil {
			return cannotWrite(name, err)
		}
		perm = old.Mode().Perm()
	}
	target, inPlace := followLinks(name)
	dir, _ := filepath.Split(target)
	temp, err := os.OpenFile(dir+".pushctl-"+rand.Text(), os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
	if err != nil && old != nil && !errors.Is(err, syscall.ENOSPC) && Writable(name) == nil {
		inPlace = true
		temp, err = os.CreateTemp("", ".pushctl-*")
	}
	if err != nil {
		return cannotWrite(name, err)
	}
	defer os.Remove(temp.Name())
	defer temp.Close()
	if old != nil && !inPlace {
		inPlace = !prepareReplacement(temp, old, private)
	}
	if err := write(temp); err != nil {
		return err
	}
	if inPlace {
		return overwrite(name, temp, private)
	}
	if err := temp.Sync(); err != nil {
		return cannotWrite(name, err)
	}
	err = os.Rename(temp.Name(), target)
	if errors.Is(err, syscall.EBUSY) { // a file that is mounted into a container
		return overwrite(name, temp, private)
	}
	if err != nil {
		return cannotWrite(name, err)
	}
	err = durable.SyncDir(dir + ".")
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) { // a write-only directory, or a network file system
		return nil
	}
	return err
}

// prepareReplacement gives temp the owner and mode of old unless it is private, and reports whether temp can replace old.
func prepareReplacement(temp *os.File, old fs.FileInfo, private bool) bool {
	st, ok := osfile.InodeOf(old)
	if !ok || st.Links > 1 {
		return false
	}
	return private || errors.Join(temp.Chown(st.UID, st.GID), temp.Chmod(old.Mode().Perm())) == nil
}

func overwrite(name string, from *os.File, private bool) error {
	if private {
		if err := os.Chmod(name, Private); err != nil {
			return cannotWrite(name, err)
		}
	}
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return err
	}
	to, err := os.OpenFile(name, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return cannotWrite(name, err)
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Sync(), to.Close())
}
