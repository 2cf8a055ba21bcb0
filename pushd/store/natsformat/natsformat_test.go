//go:build integration

package natsformat

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// checkedVersion is the release of nats-server against which this package was checked.
const checkedVersion = "2.15.3"

func TestServerVersion(t *testing.T) {
	if server.VERSION != checkedVersion {
		t.Fatalf(`nats-server is %s, but its private formats were checked for %s. Check these in its source, and then change checkedVersion here and in pushd/store/engine/filestore:
- filestore.go: the record layout, its flag bits, the checksum keys and the file names (block.go, natsformat.go)
- filestore.go: deleted records are never read again, a missing index is rebuilt, and no new file holds subjects or payloads (wipe.go)
- filestore.go: a block with only a tombstone sets the last sequence, and a stream's bytes are the sizes of its records (missing.go)
- filestore.go: loadMsgsWithLock reads a block again after its warning, and a block may skip positions (salvage.go)
- filestore.go: indexCacheBuf and gatherLost still allocate for each position that a damaged record skips; otherwise delete CutOff and NeedsSalvage
- jetstream.go and jetstream_cluster.go: the folders of streams and Raft groups, and the stream configuration (config.go)
- filestore.go and stream.go: the signatures of newFileStoreWithCreatedAndMode and Stop, and the settings that a stream passes (pushd/store/engine/filestore)
- filestore.go and stream.go: every write holds isolateMu, and deleteMsg and updateDurabilitySettingsLocked do what Delete does (pushd/store/engine/filestore)
- raft.go: the file of members, without which the server starts a new cluster (natsformat.go)
- the texts in texts.go, and that every write error is logged
- reload.go: a reload closes routes before it enables JetStream (pushd/store/engine/reopen.go)`, server.VERSION, checkedVersion)
	}
}

func TestNamesMatchTheServer(t *testing.T) {
	f := func(got string, want ...string) {
		t.Helper()
		if got != filepath.Join(want...) {
			t.Errorf("got %s, want %s", got, filepath.Join(want...))
		}
	}
	f(configFile, server.JetStreamMetaFile)
	f(configSumFile, server.JetStreamMetaFileSum)
	f(systemDir(""), server.JetStreamStoreDir, server.DEFAULT_SYSTEM_ACCOUNT)
	if !LacksSpace(server.NewJSStorageResourcesExceededError()) {
		t.Error("the server's error for a lack of space is not recognized")
	}
}

func TestServerAcceptsARewrittenConfiguration(t *testing.T) {
	s := writeSample(t)
	var format Format
	must(t, format.MakeStandalone(s.root))
	if c := format.StreamConfigs(s.root); len(c) != 1 || c[0].Name != "S" {
		t.Errorf("configurations: %+v", c)
	}
	_, js := open(t, s.root)
	_, err := js.Stream(t.Context(), "S")
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, root string) (*engine.Engine, jetstream.JetStream) {
	store := &engine.Store{Format: Format{}, Dir: filepath.Dir(root), Max: 1 << 30}
	e, err := engine.Open(engine.Config{Node: "n", Store: store, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	t.Cleanup(func() { _ = e.Close(context.Background()) })
	c, err := e.Local()
	must(t, err)
	js, err := jetstream.New(c)
	must(t, err)
	return e, js
}

// sample is a closed store with one block.
type sample struct {
	root, path string
	block      []byte
}

// writeSample lets the server write five messages to the stream S, and delete the second.
func writeSample(t *testing.T) sample {
	root := filepath.Join(t.TempDir(), "alone")
	e, js := open(t, root)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}})
	must(t, err)
	for _, subject := range []string{"s.before", "s.SECRET", "s.after"} {
		_, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: subject, Header: nats.Header{"Name": {subject}}, Data: []byte(subject)})
		must(t, err)
	}
	for range 2 {
		_, err := js.Publish(t.Context(), "s.x", []byte("message!"))
		must(t, err)
	}
	must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject("s.SECRET")))
	must(t, e.Close(t.Context()))
	path := filepath.Join(Format{}.StreamsDir(root), "S", blocksDir, "1.blk")
	block, err := os.ReadFile(path)
	must(t, err)
	return sample{root, path, block}
}
