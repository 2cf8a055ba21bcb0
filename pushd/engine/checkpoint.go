package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/durable"
)

// A truncated or deleted block fails no checksum. A store without replicas therefore writes down what its
// streams hold, and compares that with what it finds at the next start.
const (
	checkpointFile  = "checkpoint.v1.json" // in the server's store directory
	checkpointEvery = time.Second
	purgeMax        = 10 * time.Second
)

// checkpoint describes one stream.
type checkpoint struct {
	streamSummary
	Blocks map[string]int64 `json:"blocks"` // sizes by name
}

type streamSummary struct {
	First     uint64 `json:"first"`
	Last      uint64 `json:"last"`
	Records   uint64 `json:"records"`
	Bytes     uint64 `json:"bytes"`
	FirstTime int64  `json:"first_time"` // Unix seconds
	Settings  string `json:"settings"`   // those whose change can come with deletions
	Config    string `json:"config"`     // for Format.RestoreConfig

	maxAge   time.Duration
	maxBytes int64
}

func summarize(c *server.StreamConfig, s *server.StreamState) streamSummary {
	metadata := maps.Clone(c.Metadata)
	maps.DeleteFunc(metadata, func(key, _ string) bool { return !strings.HasPrefix(key, "pushfleet.") })
	return streamSummary{First: s.FirstSeq, Last: s.LastSeq, Records: s.Msgs, Bytes: s.Bytes, FirstTime: s.FirstTime.Unix(),
		Settings: fmt.Sprint(c.MaxAge, c.MaxBytes, c.MaxMsgs, c.MaxMsgsPer, metadata), maxAge: c.MaxAge, maxBytes: c.MaxBytes}
}

// checkpoints is the state of the checkpoint file.
type checkpoints struct {
	mu      sync.Mutex
	written map[string]streamSummary
	failing bool
}

// summaries describes the open streams. It is empty while the server's counts may differ from its files.
func (e *Engine) summaries() map[string]streamSummary {
	report, err := e.report(&server.JSzOptions{Accounts: true, Streams: true, Config: true})
	if err != nil || !e.writes() {
		return nil
	}
	all := map[string]streamSummary{}
	for _, account := range report.AccountDetails {
		for _, s := range account.Streams {
			if s.Config.Storage == server.FileStorage {
				summary := summarize(s.Config, &s.State)
				config, _ := json.Marshal(server.FileStreamInfo{Created: s.Created, StreamConfig: *s.Config}) // as the server does
				summary.Config = string(config)
				all[s.Name] = summary
			}
		}
	}
	return all
}

// keepCheckpoints runs until the engine ends.
func (e *Engine) keepCheckpoints() {
	tick := time.NewTicker(checkpointEvery)
	defer tick.Stop()
	for {
		select {
		case <-e.ended:
			return
		case <-tick.C:
			e.saveCheckpoint()
		}
	}
}

// saveCheckpoint updates the checkpoint of a store without replicas.
func (e *Engine) saveCheckpoint() {
	if e.cfg.Store == nil || e.cfg.Store.Copies != "" {
		return
	}
	c := &e.checkpoints
	c.mu.Lock()
	defer c.mu.Unlock()
	dir := filepath.Join(e.cfg.Store.Dir, dirAlone)
	began := time.Now()
	summaries := e.summaries()
	if len(summaries) == 0 {
		return
	}
	if !maps.Equal(summaries, c.written) {
		// A write adds its record before it deletes the one that it replaces. The second report waits for that write.
		later := e.summaries()
		for stream, s := range summaries {
			if was, ok := c.written[stream]; ok && !was.retentionExplains(s) && !exists(e.purgeFile(stream)) {
				e.logUnrecorded(e.markDropped(stream, was))
			}
			if later[stream] != s && s.Records > 0 {
				s.Records--
				summaries[stream] = s
			}
		}
		err := e.writeCheckpoint(dir, summaries)
		if err != nil && !c.failing {
			e.cfg.Log.Warn("cannot write the store's checkpoint, so a truncated file may go unnoticed: check the disk", "err", err)
		}
		c.failing = err != nil
		if c.failing {
			return
		}
		c.written = summaries
	}
	for stream := range summaries {
		purge, err := os.Stat(e.purgeFile(stream))
		if err == nil && began.Sub(purge.ModTime()) > purgeMax {
			_ = os.Remove(e.purgeFile(stream)) // or at the next call
		}
	}
}

// purgeFile exists for purgeMax after a purge request. The checkpoint may then count purged records.
func (e *Engine) purgeFile(stream string) string {
	return filepath.Join(e.cfg.Store.Dir, dirAlone, "purged."+url.PathEscape(stream))
}

// writeCheckpoint syncs the file, because an unreadable checkpoint counts as damage.
func (e *Engine) writeCheckpoint(dir string, summaries map[string]streamSummary) error {
	all := map[string]checkpoint{}
	for stream, summary := range summaries {
		blocks, err := e.cfg.Store.Format.BlockSizes(dir, stream)
		if err != nil {
			return err
		}
		all[stream] = checkpoint{summary, blocks}
	}
	text, _ := json.Marshal(all) // only numbers and strings
	return durable.WriteFile(filepath.Join(dir, checkpointFile), text, 0o600)
}

// watchPurges creates purgeFile when any node requests a purge, or the deletion of a record.
func (e *Engine) watchPurges() error {
	c, err := e.Local()
	if err != nil {
		return err
	}
	for _, subject := range []string{server.JSApiStreamPurge, server.JSApiMsgDelete} {
		marked := map[string]time.Time{} // by stream
		_, failure := c.Subscribe(subject, func(m *nats.Msg) {
			stream := m.Subject[strings.LastIndexByte(m.Subject, '.')+1:]
			if time.Since(marked[stream]) >= checkpointEvery {
				marked[stream] = time.Now()
				_ = os.WriteFile(e.purgeFile(stream), nil, 0o600) // saveCheckpoint reports a failing disk
			}
		})
		err = errors.Join(err, failure)
	}
	return errors.Join(err, c.Flush())
}
