// Package procfs reads what Linux says in /proc and /sys/fs/cgroup about the machine, its processes and their control
// groups. A file can be hidden or belong to a process that has exited, so most functions treat it as empty.
package procfs

import (
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// FS is the root of a file system that has proc and sys.
type FS struct{ fs.FS }

// Host returns the file system of this process.
func Host() FS { return FS{os.DirFS("/")} }

// Text returns a small file without the space around it. ok is false if the file cannot be read.
func (root FS) Text(name string) (text string, ok bool) {
	b, err := fs.ReadFile(root.FS, name)
	return strings.TrimSpace(string(b)), err == nil
}

// Numbers returns the integers of a file, or nil if it has any other word, such as "max".
func (root FS) Numbers(name string) (all []int64) {
	text, _ := root.Text(name)
	for word := range strings.FieldsSeq(text) {
		n, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return nil
		}
		all = append(all, n)
	}
	return all
}

// Number returns the first result of Numbers.
func (root FS) Number(name string) (n int64, ok bool) {
	all := root.Numbers(name)
	if len(all) == 0 {
		return 0, false
	}
	return all[0], true
}

// Table is a file whose lines begin with a key, with or without a colon, such as /proc/meminfo or memory.stat.
type Table string

// Table reads such a file.
func (root FS) Table(name string) Table {
	text, _ := root.Text(name)
	return Table(text)
}

// Words returns the words after a key, or nil if no line has the key.
func (t Table) Words(key string) []string {
	for line := range strings.Lines(string(t)) {
		rest, found := strings.CutPrefix(line, key)
		if found && strings.IndexAny(rest, ": \t") == 0 {
			return strings.Fields(strings.TrimPrefix(rest, ":"))
		}
	}
	return nil
}

// Lookup returns the number after a key. It converts kB to bytes.
func (t Table) Lookup(key string) (n int64, ok bool) {
	words := t.Words(key)
	if len(words) == 0 {
		return 0, false
	}
	n, err := strconv.ParseInt(words[0], 10, 64)
	if len(words) > 1 && words[1] == "kB" {
		n *= 1024
	}
	return n, err == nil
}

// Sum adds the results of Lookup. A missing key counts as 0.
func (t Table) Sum(keys ...string) (sum int64) {
	for _, key := range keys {
		n, _ := t.Lookup(key)
		sum += n
	}
	return sum
}

// Meminfo reads /proc/meminfo.
func (root FS) Meminfo() Table { return root.Table("proc/meminfo") }

// ids returns the entries of a directory whose names are numbers.
func (root FS) ids(dir string) ([]int, error) {
	entries, err := fs.ReadDir(root.FS, dir)
	var ids []int
	for _, entry := range entries {
		id, err := strconv.Atoi(entry.Name())
		if err == nil {
			ids = append(ids, id)
		}
	}
	return ids, err
}
