package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestWriteFileReachesTheDestination(t *testing.T) {
	t.Chdir(t.TempDir())
	f := func(name, destination string, perm, wantPerm fs.FileMode) {
		t.Helper()
		noError(t, Writable(name), WriteFile(name, perm, Content([]byte(name))))
		got, readErr := os.ReadFile(destination)
		info, statErr := os.Stat(destination)
		noError(t, readErr, statErr)
		if string(got) != name || info.Mode() != wantPerm {
			t.Errorf("%s: the destination holds %q with mode %v", name, got, info.Mode())
		}
	}
	noError(t, os.MkdirAll("a/b", 0o700), os.Symlink("a/b", "dir"), os.Symlink("../file", "a/b/link"), os.Symlink("dir/link", "chain"))
	f("chain", "a/file", Private, 0o600)
	noError(t, os.Chmod("a/file", 0o664))
	f("dir/link", "a/file", Shared, 0o664)
	open, err := os.OpenFile("a/file", os.O_RDWR, 0)
	noError(t, err)
	defer open.Close()
	descriptor := fmt.Sprint("/dev/fd/", open.Fd())
	f(descriptor, descriptor, Shared, 0o664)
	f("chain", "a/file", Private, 0o600)
}

func TestInterruptedWriteKeepsTheFileAndFails(t *testing.T) {
	t.Chdir(t.TempDir())
	noError(t, os.WriteFile("file", []byte("old"), 0o600))
	err := WriteFile("file", Shared, func(w io.Writer) error {
		fmt.Fprint(w, "half")
		return context.Canceled
	})
	got, _ := os.ReadFile("file")
	files, _ := os.ReadDir(".")
	if err == nil || errors.Is(err, context.Canceled) || string(got) != "old" || len(files) != 1 {
		t.Errorf("error %v, content %q, files %v", err, got, files)
	}
}

func TestWriteFileIntoAPipe(t *testing.T) {
	t.Chdir(t.TempDir())
	noError(t, syscall.Mkfifo("pipe", 0o600))
	data, read := make([]byte, 2<<20), make(chan int64)
	reader := func(limit int64) {
		f, _ := os.Open("pipe")
		n, _ := io.CopyN(io.Discard, f, limit)
		f.Close()
		read <- n
	}
	go reader(4 << 20)
	noError(t, WriteFile("pipe", Private, Content(data)))
	if n := <-read; n != int64(len(data)) {
		t.Errorf("the reader got %d bytes", n)
	}
	go reader(1)
	err := WriteFile("pipe", Private, Content(data))
	<-read
	if err == nil || errors.Is(err, syscall.EPIPE) {
		t.Errorf("a reader that stops early counts as success: %v", err)
	}
}

func TestDataOnStandardOutputStaysIntact(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	noError(t, err)
	defer out.Close()
	o := &Options{Env: Blank()}
	o.Out = ASCII{out}
	noError(t, o.WriteFile(out.Name(), Private, Content([]byte("\xffé"))))
	fmt.Fprintln(o.Out, "summary")
	if got, _ := os.ReadFile(out.Name()); string(got) != "\xffé" {
		t.Errorf("the output is %q", got)
	}
}
