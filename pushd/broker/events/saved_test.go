package events

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopSavesWhatTheBackEndHasNotAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		run := func(epoch string, b *backEnd, data string) {
			t.Helper()
			c := newFeed(t, b, "").Config
			c.Epoch = epoch
			s := NewFeeds(c)
			if err := s.Load(dir); err != nil {
				t.Fatal(err)
			}
			s.Replace(map[string]Target{"shop": c.Target})
			s.Start()
			s.DeleteSaved(dir)
			if data != "" {
				up(t, s.All()["shop"], data)
			}
			b.sleep(time.Second)
			s.Close(t.Context(), dir)
		}
		failing := &backEnd{answer: func(int) (*http.Response, error) { return status(503) }}
		run("e1", failing, `"<first>"`)
		run("e2", failing, "")

		// This back end refuses every epoch but the first, so it gets nothing that has changed its epoch.
		working := &backEnd{}
		run("e3", working, "")
		want(t, working.told(), `1 node.started, 2 up ann"<first>", 3 node.stopped`)
		if working.ids[0] != failing.ids[0] {
			t.Errorf("the request %s was repeated as %s", failing.ids[0], working.ids[0])
		}

		dir = t.TempDir()
		run("e1", &backEnd{}, "1")
		if files, _ := os.ReadDir(dir); len(files) > 0 {
			t.Errorf("a stop without waiting events has left %v", files)
		}
	})
}

func TestDamagedFileOfEventsIsAnError(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, savedFile), []byte(`{"":[`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := NewFeeds(Config{}).Load(dir); err == nil || !strings.Contains(err.Error(), savedFile) {
		t.Errorf("got %v", err)
	}
}
