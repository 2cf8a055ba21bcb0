package engine

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/system/setaside"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
)

// labelFile is beside the streams, so that it is copied, moved and deleted with them.
const labelFile = "label.v1.json"

// Contents is what a Store.Dir holds.
type Contents struct {
	Single  bool // a store without replicas
	Replica bool
	Growing bool // BeginGrowth was called, and the single store has not been copied yet
	Sole    bool // see MetaSoleReplica
}

// Contents looks at the directory. What cannot be read counts as present.
func (s *Store) Contents() Contents {
	c := Contents{Single: s.holdsStore(dirAlone), Replica: s.holdsStore(dirTogether)}
	c.Growing = c.Single && exists(filepath.Join(s.Dir, dirTogether))
	c.Sole = c.Replica && s.isSoleReplica()
	return c
}

func (s *Store) holdsStore(folder string) bool {
	dir := filepath.Join(s.Dir, folder)
	for _, file := range []string{labelFile, checkpointFile} {
		if _, err := os.Stat(filepath.Join(dir, file)); !errors.Is(err, fs.ErrNotExist) {
			return true
		}
	}
	streams, err := os.ReadDir(s.Format.StreamsDir(dir))
	return len(streams) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist)
}

// Label returns the directory's label, which is empty if it has none.
func (s *Store) Label() (storelife.Label, error) {
	if s.holdsStore(dirAlone) {
		return readLabel(filepath.Join(s.Dir, dirAlone))
	}
	return readLabel(filepath.Join(s.Dir, dirTogether))
}

// readLabel takes a damaged label for none, because it identifies nothing.
func readLabel(dir string) (l storelife.Label, err error) {
	text, err := os.ReadFile(filepath.Join(dir, labelFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && json.Unmarshal(text, &l) != nil {
		return storelife.Label{}, nil
	}
	return l, err
}

// SetLabel labels the streams in the directory. It never labels a folder that has been emptied.
func (s *Store) SetLabel(l storelife.Label) (err error) {
	for _, folder := range []string{dirAlone, dirTogether} {
		if s.holdsStore(folder) {
			err = errors.Join(err, s.writeLabel(folder, l))
		}
	}
	return err
}

func (s *Store) writeLabel(folder string, l storelife.Label) error {
	l.Node = s.Node
	text, _ := json.Marshal(l) // only numbers and strings
	return durable.WriteFile(filepath.Join(s.Dir, folder, labelFile), text, 0o600)
}

// WrittenSince returns the streams of a closed single store that got a record after a time.
func (s *Store) WrittenSince(ctx context.Context, since time.Time, log *slog.Logger) ([]string, error) {
	var names []string
	err := s.interruptible(ctx, func() (err error) {
		names, err = s.writtenSince(ctx, since, log)
		return err
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (s *Store) writtenSince(ctx context.Context, since time.Time, log *slog.Logger) (names []string, err error) {
	for _, damage := range s.Format.FindDamage(filepath.Join(s.Dir, dirAlone), false, func() bool { return ctx.Err() == nil }) {
		return nil, damage // a server would cut the damaged blocks off
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	conn, end, err := files{store: s, node: s.Node, log: log}.private(filepath.Join(s.Dir, dirAlone))
	if err != nil {
		return nil, err
	}
	defer end()
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	list := js.ListStreams(ctx)
	for stream := range list.Info() {
		if stream.State.LastTime.After(since) {
			names = append(names, stream.Config.Name)
		}
	}
	return names, list.Err()
}

// StartEmpty prepares a closed directory for an empty store or replica. It returns where it has moved older files.
func (s *Store) StartEmpty(l storelife.Label, replica bool) (kept []string, err error) {
	for _, folder := range []string{dirTogether, dirAlone} { // the label of the latter counts, so it goes last
		aside, err := s.setAside(folder)
		if err != nil {
			return nil, err
		}
		if aside != "" {
			kept = append(kept, aside)
		}
	}
	files, _ := os.ReadDir(s.Dir) // it may not exist yet
	for _, f := range files {
		if strings.HasPrefix(f.Name(), markerPrefix) {
			err = errors.Join(err, os.Remove(filepath.Join(s.Dir, f.Name())))
		}
	}
	folder := dirAlone
	if replica {
		folder = dirTogether
	}
	return kept, errors.Join(err, s.create(folder, l))
}

// BeginGrowth makes Contents.Growing true, also after a power failure.
func (s *Store) BeginGrowth(l storelife.Label) error { return s.create(dirTogether, l) }

func (s *Store) create(folder string, l storelife.Label) error {
	if err := os.MkdirAll(filepath.Join(s.Dir, folder), 0o700); err != nil {
		return err
	}
	return errors.Join(s.writeLabel(folder, l), durable.SyncDir(s.Dir), durable.SyncDir(filepath.Dir(s.Dir)))
}

// setAside moves a folder out of the store, and returns its new path. It returns "" if the folder was missing or empty.
func (s *Store) setAside(folder string) (string, error) {
	dir := filepath.Join(s.Dir, folder)
	if err := os.Remove(dir); err == nil || errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return setaside.Move(filepath.Dir(s.Dir), dir, time.Now())
}
