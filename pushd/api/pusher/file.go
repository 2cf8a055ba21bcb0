package pusher

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/textfile"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// File keeps Apps equal to a file, so that secrets can be rotated without a restart.
type File struct {
	Path     string
	Declared []string // the node's applications
	Apps     *pusher.Apps

	text []byte // as last read

	mu         sync.Mutex
	own, given []*pusher.App // of the file, and of Replace
}

// Replace sets Apps to a list instead of the file's applications; nil brings those back.
func (f *File) Replace(given []*pusher.App) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.given = given; given == nil {
		given = f.own
	}
	f.Apps.Set(given)
}

// Load reads the file. After an error, Apps is unchanged.
func (f *File) Load() (changed bool, err error) {
	text, err := textfile.Read(f.Path)
	if err != nil || f.text != nil && bytes.Equal(text, f.text) {
		return false, err
	}
	list, err := pusher.ParseApps(text, f.Declared)
	if err != nil {
		return false, fmt.Errorf("%s: %w", f.Path, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.text != nil && !slices.EqualFunc(list, f.own, func(a, b *pusher.App) bool { return a.Name == b.Name }) {
		return false, fmt.Errorf("%s: applications were added or removed: run pushctl upgrade to apply the change", f.Path)
	}
	if f.text, f.own = text, list; f.given == nil {
		f.Apps.Set(list)
	}
	return true, nil
}

// Watch loads the file every second until stop is closed, and logs each outcome once.
func (f *File) Watch(stop <-chan struct{}, log *slog.Logger) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for logged := ""; ; {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		switch changed, err := f.Load(); {
		case err == nil:
			if logged = ""; changed {
				log.Info("reloaded the Pusher applications", "file", f.Path)
			}
		case err.Error() != logged:
			logged = err.Error()
			log.Error("cannot reload the Pusher applications; keeping the previous settings", "err", err)
		}
	}
}
