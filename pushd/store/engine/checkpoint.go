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

	"github.com/pushfleet/pushfleet/internal/system/durable"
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
func (n *natsServer) summaries() map[string]streamSummary {
	n.commits.Lock() // a power failure must not take a record that the checkpoint counts
	defer n.commits.Unlock()
	report, err := n.report(&server.JSzOptions{Accounts: true, Streams: true, Config: true})
	if err != nil || !n.writes() {
		return nil
	}
	all := map[string]streamSummary{}
	for _, s := range streamsIn(report) {
		if s.Config.Storage == server.FileStorage {
			summary := summarize(s.Config, &s.State)
			config, _ := json.Marshal(server.FileStreamInfo{Created: s.Created, StreamConfig: *s.Config}) // as the server does
			summary.Config = string(config)
			all[s.Name] = summary
		}
	}
	return all
}

// keepCheckpoints runs until the engine ends.
func (in *Integrity) keepCheckpoints() {
	for tick := time.Tick(checkpointEvery); in.ended.wait(tick); {
		in.saveCheckpoint()
	}
}

// saveCheckpoint updates the checkpoint of a store without replicas.
func (in *Integrity) saveCheckpoint() {
	if in.replicated() {
		return
	}
	c := &in.checkpoints
	c.mu.Lock()
	defer c.mu.Unlock()
	dir := filepath.Join(in.store.Dir, dirAlone)
	began := time.Now()
	summaries := in.server.summaries()
	if len(summaries) == 0 {
		return
	}
	if !maps.Equal(summaries, c.written) {
		// A write adds its record before it deletes the one that it replaces. The second report waits for that write.
		later := in.server.summaries()
		for stream, s := range summaries {
			if was, ok := c.written[stream]; ok && !was.retentionExplains(s) && !exists(in.purgeFile(stream)) {
				in.logUnrecorded(in.markDropped(stream, was))
			}
			if later[stream] != s && s.Records > 0 {
				s.Records--
				summaries[stream] = s
			}
		}
		err := in.writeCheckpoint(dir, summaries)
		if err != nil && !c.failing {
			in.log.Warn("cannot write the store's checkpoint, so a truncated file may go unnoticed: check the disk", "err", err)
		}
		c.failing = err != nil
		if c.failing {
			return
		}
		c.written = summaries
	}
	for stream := range summaries {
		purge, err := os.Stat(in.purgeFile(stream))
		if err == nil && began.Sub(purge.ModTime()) > purgeMax {
			_ = os.Remove(in.purgeFile(stream)) // or at the next call
		}
	}
}

// purgeFile exists for purgeMax after a purge request. The checkpoint may then count purged records.
func (f files) purgeFile(stream string) string {
	return filepath.Join(f.store.Dir, dirAlone, "purged."+url.PathEscape(stream))
}

// writeCheckpoint syncs the file, because an unreadable checkpoint counts as damage.
func (in *Integrity) writeCheckpoint(dir string, summaries map[string]streamSummary) error {
	all := map[string]checkpoint{}
	for stream, summary := range summaries {
		in.server.commits.Lock()
		blocks, err := in.store.Format.BlockSizes(dir, stream)
		in.server.commits.Unlock()
		if err != nil {
			return err
		}
		all[stream] = checkpoint{summary, blocks}
	}
	text, _ := json.Marshal(all) // only numbers and strings
	return durable.WriteFile(filepath.Join(dir, checkpointFile), text, 0o600)
}

// watchPurges creates purgeFile when any node requests a purge, or the deletion of a record.
func (in *Integrity) watchPurges() error {
	c, err := in.transport.Local()
	if err != nil {
		return err
	}
	for _, subject := range []string{server.JSApiStreamPurge, server.JSApiMsgDelete} {
		marked := map[string]time.Time{} // by stream
		_, failure := c.Subscribe(subject, func(m *nats.Msg) {
			stream := m.Subject[strings.LastIndexByte(m.Subject, '.')+1:]
			if time.Since(marked[stream]) >= checkpointEvery {
				marked[stream] = time.Now()
				_ = os.WriteFile(in.purgeFile(stream), nil, 0o600) // saveCheckpoint reports a failing disk
			}
		})
		err = errors.Join(err, failure)
	}
	return errors.Join(err, c.Flush())
}
