package membership

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// modelFiles is a process's access to the disk of its host.
type modelFiles struct {
	*process
	engine.Format // nil; a Member needs only the three methods below
}

func (f modelFiles) HasClusterState(string) bool { return f.h.disk.group != nil }

func (f modelFiles) StreamConfigs(string) []jetstream.StreamConfig {
	if f.h.disk.data == keeperapi.DataNone {
		return nil
	}
	return []jetstream.StreamConfig{{Name: streams.Messages}}
}

func (f modelFiles) BlockSizes(_, _ string) (map[string]int64, error) {
	if f.h.slow {
		return map[string]int64{"1": engine.LargeStore}, nil
	}
	return nil, nil
}

func (f modelFiles) Contents() engine.Contents {
	data := f.h.disk.data
	growing := data == keeperapi.DataGrowing
	return engine.Contents{Single: growing || data == keeperapi.DataSingle, Replica: growing || data == keeperapi.DataReplica, Growing: growing}
}

func (f modelFiles) Label() (storelife.Label, error) { return f.h.disk.Label, nil }

func (f modelFiles) SetLabel(label storelife.Label) error {
	if f.h.disk.data == keeperapi.DataNone {
		return nil
	}
	if f.h.readOnly {
		return syscall.EROFS
	}
	f.h.disk.Label = label
	f.did("label")
	return nil
}

func (f modelFiles) BeginGrowth(storelife.Label) error {
	f.h.disk.data = keeperapi.DataGrowing
	f.did("grow")
	return nil
}

func (f modelFiles) StartEmpty(label storelife.Label, replica bool) ([]string, error) {
	if f.h.readOnly {
		return nil, syscall.EROFS
	}
	var kept []string
	if f.h.disk.data != keeperapi.DataNone {
		kept = []string{f.h.disk.Dir}
		f.h.aside = append(f.h.aside, kept...)
	}
	f.h.disk = disk{Label: label, data: keeperapi.DataSingle}
	if replica {
		f.h.disk.data = keeperapi.DataReplica
	}
	f.didWhileClosed("start empty")
	return kept, nil
}

func (f modelFiles) removeAll(dir string) error {
	if f.h.disk.group == nil {
		f.w.fault = fmt.Errorf("%s deletes its damaged files before it has a new copy", f.h.name)
	}
	f.h.aside = slices.DeleteFunc(f.h.aside, func(other string) bool { return other == dir })
	f.did("delete damaged")
	return nil
}

func (f modelFiles) ContinueAlone(context.Context) error {
	f.h.disk.data = keeperapi.DataSingle
	f.h.disk.group = nil
	f.didWhileClosed("shrink")
	return nil
}

// WrittenSince always reports acknowledgements, which any reader causes.
func (f modelFiles) WrittenSince(_ context.Context, since time.Time, _ *slog.Logger) ([]string, error) {
	f.didWhileClosed("inspect")
	if f.h.disk.written > since.UnixNano() {
		return []string{streams.Acks, streams.Messages}, nil
	}
	return []string{streams.Acks}, nil
}

func (f modelFiles) readFile(path string) ([]byte, error) { return f.h.side[filepath.Base(path)], nil }

func (f modelFiles) writeFile(path string, text []byte) error {
	name := filepath.Base(path)
	f.h.side[name] = text
	if name == lossFile && len(text) > 0 {
		f.w.note("%s reports a loss", f.h.name)
	}
	f.did("write " + name)
	return nil
}
