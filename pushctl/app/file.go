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

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/system/osfile"
)

// Permissions for WriteFile.
const (
	Shared  fs.FileMode = 0o666 // less the umask; an existing file keeps its mode and owner
	Private fs.FileMode = 0o600 // also applies to an existing file
)

// WriteFile writes a file that the user has named, or does nothing without a name. It replaces a regular file after
// write has succeeded, also behind a symbolic link, and streams into anything else.
func WriteFile(name string, perm fs.FileMode, write func(io.Writer) error) error {
	if name == "" {
		return nil
	}
	var err error
	if target, ok := replaceable(name); ok {
		err = replace(target, perm, write)
	} else {
		err = stream(name, perm, write)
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
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return &fs.PathError{Op: "open", Path: name, Err: syscall.EISDIR}
	}
	target, ok := replaceable(name)
	if name == "" || !ok {
		return nil
	}
	temp, err := createBeside(target, Private)
	if err != nil {
		return err
	}
	return errors.Join(temp.Close(), os.Remove(temp.Name()))
}

func cannotWrite(name string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok { // its path may be that of the temporary file
		err = failed.Err
	}
	return fmt.Errorf("cannot write %s: %w: choose a writable file in an existing directory", name, err)
}

// replaceable returns the regular or missing file that a name stands for. ok is false for a pipe, a device, an open
// descriptor and a link without a target.
func replaceable(name string) (target string, ok bool) {
	if _, err := os.Lstat(name); err != nil {
		return name, true
	}
	info, statErr := os.Stat(name)
	target, err := filepath.EvalSymlinks(name)
	isDescriptor := strings.HasPrefix(name, "/dev/fd/") || strings.HasPrefix(name, "/dev/std") || strings.HasPrefix(name, "/proc/")
	return target, statErr == nil && err == nil && info.Mode().IsRegular() && !isDescriptor
}

// stream writes into a file as it is. A named pipe blocks until it has a reader, so a signal must end the wait.
func stream(name string, perm fs.FileMode, write func(io.Writer) error) error {
	ctx, stop := untilInterrupted()
	defer stop()
	var f *os.File
	opened := make(chan error, 1)
	go func() { // ends when the pipe has a reader, or with the process
		var err error
		f, err = os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
		opened <- err
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-opened:
		if err != nil {
			return cannotWrite(name, err)
		}
	}
	defer context.AfterFunc(ctx, func() { f.Close() })()
	err := errors.Join(write(f), f.Close())
	return cmp.Or(ctx.Err(), err)
}

// createBeside creates a temporary file that can take the place of a file. It refuses a write-protected file.
func createBeside(name string, perm fs.FileMode) (*os.File, error) {
	if old, err := os.OpenFile(name, os.O_WRONLY, 0); err == nil {
		old.Close()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	dir, _ := filepath.Split(name) // not cleaned: ".." may follow a link
	f, err := os.OpenFile(dir+".pushctl-"+rand.Text(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		failed.Path = name
	}
	return f, err
}

// replace fills a temporary file, and then renames it.
func replace(name string, perm fs.FileMode, write func(io.Writer) error) error {
	temp, err := createBeside(name, perm)
	if err != nil {
		return cannotWrite(name, err)
	}
	defer os.Remove(temp.Name())
	defer temp.Close()
	if old, err := os.Stat(name); err == nil && perm != Private {
		if inode, ok := osfile.InodeOf(old); ok {
			_ = temp.Chown(inode.UID, inode.GID) // only root may give a file away
		}
		if err := temp.Chmod(old.Mode().Perm()); err != nil {
			return cannotWrite(name, err)
		}
	}
	if err := write(temp); err != nil {
		return err
	}
	if err := temp.Sync(); err != nil {
		return cannotWrite(name, err)
	}
	if err := os.Rename(temp.Name(), name); err != nil {
		return cannotWrite(name, errors.Unwrap(err))
	}
	dir, _ := filepath.Split(name)
	err = durable.SyncDir(dir + ".")
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) { // a write-only directory, or a network file system
		return nil
	}
	return err
}
