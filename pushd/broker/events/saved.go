package events

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// savedFile, in the state directory, has the requests that were waiting when the node stopped, by application.
const savedFile = "events.v1.json"

// savedRequest keeps its ID and epoch, so that the back end can recognize a request that it has handled.
type savedRequest struct {
	ID     string    `json:"id"`
	Epoch  string    `json:"epoch"`
	At     time.Time `json:"at"`
	Events uint32    `json:"events"`
	Text   []byte    `json:"text"`
}

// Load reads the events that the last stop has saved in dir. Each feed sends them before its own. Call Load before Replace.
func (s *Feeds) Load(dir string) error {
	path := filepath.Join(dir, savedFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(text, &s.saved)
	}
	if err != nil {
		return fmt.Errorf("cannot read the events that the last stop has saved: %w; repair %s, or delete it to give them up", err, path)
	}
	return nil
}

// DeleteSaved deletes the file that Load has read. Call it when the start can no longer fail.
func (s *Feeds) DeleteSaved(dir string) {
	if err := writeSaved(dir, nil); err != nil {
		s.shared.Log.Warn("cannot delete the saved events, so the next start may send them again", "err", err)
	}
}

// save writes the waiting requests of all feeds, and returns the number of their events.
func (s *Feeds) save(dir string) (events uint32, err error) {
	all := map[string][]savedRequest{}
	for app, f := range s.All() {
		f.mu.Lock()
		for _, r := range slices.Concat(f.aside.requests, f.waiting) {
			if text, count := f.withoutDeleted(r); count > 0 {
				all[app] = append(all[app], savedRequest{r.id, f.epochOf(r), r.at, count, text})
				events += count
			}
		}
		f.mu.Unlock()
	}
	return events, writeSaved(dir, all)
}

func writeSaved(dir string, all map[string][]savedRequest) error {
	path := filepath.Join(dir, savedFile)
	if len(all) == 0 {
		return os.RemoveAll(path)
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, text, 0o600)
}
