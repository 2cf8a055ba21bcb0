package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/pushd/store/storeloss"
)

// Losses returns the losses that a stream records. Damage without replicas cannot be repaired, so it is recorded there
// too, where every node sees it, and where it outlives the damaged block.
func Losses(info *jetstream.StreamInfo) storeloss.Stream {
	return storeloss.Stream{Metadata: info.Config.Metadata, First: info.State.FirstSeq, Last: info.State.LastSeq,
		MaxAge: info.Config.MaxAge, Now: cmp.Or(info.TimeStamp, time.Now())}
}

// recordLossBeforeStart records damage before any node can read the streams.
func (in *Integrity) recordLossBeforeStart(dir string) error {
	found := in.damage.list()
	if len(found) == 0 {
		return nil
	}
	_, end, err := in.private(dir) // the server cuts the damaged blocks off when it opens them
	if err != nil {
		return err
	}
	end()
	cut := false
	remaining := in.store.Format.FindDamage(dir, false, func() bool { return true })
	for stream, err := range found {
		if fmt.Sprint(remaining[stream]) != err.Error() { // a new loss, even if the damage is known
			found[stream] = fmt.Errorf("%w, cut off at %s", err, time.Now())
			cut = true
		}
	}
	if cut { // the last positions must not be used again
		if err := in.skip(dir); err != nil {
			return err
		}
	}
	conn, end, err := in.private(dir)
	if err != nil {
		return err
	}
	defer end()
	return in.recordLoss(conn, found)
}

// recordLossWhileRunning records the damage that the last verification has found.
func (in *Integrity) recordLossWhileRunning() error {
	found := in.damage.list()
	if len(found) == 0 {
		return nil
	}
	conn, err := in.transport.Local()
	if err != nil {
		return err
	}
	defer conn.Close()
	return in.recordLoss(conn, found)
}

// cutOff acts on a warning of the server that it cannot parse a block. It cuts the block off before the server does,
// and leaves a marker for the next verification, because the block shows no damage afterwards.
func (s *Store) cutOff(warning string) error {
	stream, path, ok := s.Format.UnreadableBlock(warning)
	if !ok {
		return nil
	}
	dir, _ := s.dirOf()                                     // it was checked at the start
	if !strings.HasPrefix(path, s.Format.StreamsDir(dir)) { // a Raft log, or a store that is being migrated
		return s.Format.CutOff(path)
	}
	finding := fmt.Appendf(nil, "an unreadable block of the stream %s was cut off at %s", stream, time.Now().Format(time.RFC3339Nano))
	return errors.Join(durable.WriteFile(filepath.Join(s.Dir, markerPrefix+stream), finding, 0o600), s.Format.CutOff(path))
}

// recordLoss writes each new finding to its stream, and then removes its marker file.
func (in *Integrity) recordLoss(conn *nats.Conn, found map[string]error) error {
	var err error
	for stream, damage := range found {
		failure := markDamaged(conn, stream, damage)
		folder := filepath.Join(in.store.Format.StreamsDir(filepath.Join(in.store.Dir, dirAlone)), stream)
		gone := errors.Is(failure, jetstream.ErrStreamNotFound) && !exists(folder)
		if failure != nil && !gone {
			err = errors.Join(err, failure)
			continue
		}
		_ = os.Remove(in.marker(stream)) // a remaining file only repeats the finding
	}
	return err
}

func markDamaged(conn *nats.Conn, stream string, damage error) error {
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	finding := crc32.ChecksumIEEE([]byte(damage.Error()))
	ctx, cancel := context.WithTimeout(context.Background(), askMax)
	defer cancel()
	s, err := js.Stream(ctx, stream)
	if err != nil {
		return err
	}
	config := s.CachedInfo().Config
	config.Metadata = Losses(s.CachedInfo()).WithDamage(finding)
	if config.Metadata == nil {
		return nil
	}
	_, err = js.UpdateStream(ctx, config)
	return err
}
