package retained

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// process has a store with a file. It never closes the file, like a process that crashes.
type process struct {
	*Store
	t       *testing.T
	table   grouppolicy.Table
	deleted int64
}

func startProcess(t *testing.T, path string) *process {
	t.Helper()
	p := &process{Store: New(knob.NewRegistry().Bytes(knob.Spec{Name: "retain.bytes_max"}, 32<<20, 0, 1<<30)), t: t, table: grouppolicy.Table{{Pattern: "kept:*", RetainStored: true}}}
	p.Deleted = func(tail []byte, _ int64) bool { return p.deleted != 0 && bytes.Contains(tail, []byte("secret")) }
	f := NewFile(p.Store, FileConfig{Path: path, Log: slog.New(slog.DiscardHandler), Table: func() grouppolicy.Table { return p.table }, LatestDeletion: func() int64 { return p.deleted }})
	if err := f.Load(); err != nil {
		t.Fatal(err)
	}
	f.Open()
	return p
}

func (p *process) set(group string, tail []byte, ttl time.Duration) {
	p.Set(Value{Group: group, Tail: tail, Stamp: time.Now().UnixMicro(), Expires: time.Now().Add(ttl)})
}

func (p *process) has(group, want string) {
	p.t.Helper()
	if v, _ := p.Get(group); string(v.Tail) != want {
		p.t.Errorf("%s has %.40q, want %q", group, v.Tail, want)
	}
}

func TestStoredValuesOutlastACrash(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	p := startProcess(t, path)
	for _, group := range []string{"kept:a", "kept:cleared", "kept:expired", "other"} {
		p.set(group, []byte("old"), time.Hour)
	}
	p.set("kept:a", []byte("new"), time.Hour)
	p.set("kept:cleared", nil, time.Hour)
	p.set("kept:expired", []byte("brief"), -time.Second)
	_, _ = p.file.out.WriteString("0badf00d AAAA") // a torn line
	p = startProcess(t, path)
	p.has("kept:a", "new")
	p.has("kept:cleared", "")
	p.has("kept:expired", "")
	p.has("other", "")

	p.table = nil
	p.file.Rewrite()
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the file stays without a policy that needs it: %v", err)
	}
}

func TestFileIsCompactedAndWiped(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	p := startProcess(t, path)
	for range 30 {
		p.set("kept:a", make([]byte, 64<<10), time.Hour)
	}
	p.set("kept:a", []byte("small"), time.Hour)
	p.set("kept:b", []byte("secret"), time.Hour)
	if !p.file.sync() {
		t.Error("no rewrite is due for a long file")
	}
	p.file.Rewrite()
	p.deleted, p.file.wipedAt = 1, time.Time{}
	p.file.Close()
	if info, err := os.Stat(path); err != nil || info.Size() > 1000 {
		t.Errorf("the file is %v, %v", info, err)
	}
	p = startProcess(t, path)
	p.has("kept:a", "small")
	p.has("kept:b", "")
}

func TestImportKeepsNewerValues(t *testing.T) {
	old, fresh := startProcess(t, filepath.Join(t.TempDir(), FileName)), startProcess(t, filepath.Join(t.TempDir(), FileName))
	for _, group := range []string{"kept:a", "kept:b"} {
		old.Set(Value{Group: group, Tail: []byte("backup"), Stamp: 1, Expires: time.Now().Add(time.Hour)})
	}
	fresh.set("kept:b", []byte("newer"), time.Hour)
	export := old.file.Export()
	if err := fresh.file.Import(export[:len(export)-5]); !errors.Is(err, ErrBadExport) {
		t.Errorf("a truncated export gives %v", err)
	}
	fresh.has("kept:a", "")
	if err := fresh.file.Import([]byte(headerPrefix + "2\n")); err == nil || !strings.Contains(err.Error(), "newer format") {
		t.Errorf("a newer format gives %v", err)
	}
	if err := fresh.file.Import(export); err != nil {
		t.Fatal(err)
	}
	fresh.has("kept:a", "backup")
	fresh.has("kept:b", "newer")
}

func FuzzImport(f *testing.F) {
	f.Add(appendLine([]byte(header), &Value{Group: "kept:a", Tail: []byte("1}")}))
	f.Fuzz(func(_ *testing.T, text []byte) {
		records, _, _ := parse(text)
		for _, record := range records {
			_, _, _ = decode(record)
		}
	})
}
