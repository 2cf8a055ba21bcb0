package readcopy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// The functions of this file need Copy.writing.

const (
	segmentSuffix = ".segment"
	labelFile     = "label"
	labelFormat   = "version 1 identity %x erased %d\n" // followed by Cleaned as JSON
)

func (c *Copy) writeLabel(identity uint64) error {
	if err := os.Mkdir(c.config.Dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	cleaned, _ := json.Marshal(c.cleaned.Load()) // only numbers
	label := append(fmt.Appendf(nil, labelFormat, identity, c.config.Erased), cleaned...)
	return durable.WriteFile(filepath.Join(c.config.Dir, labelFile), label, 0o600)
}

// load opens the files of an earlier process if they match the log, and deletes them otherwise. After an error, which
// is one of the log, it has done neither.
func (c *Copy) load(ctx context.Context, info *jetstream.StreamInfo) error {
	found := contents{first: max(1, info.State.FirstSeq)}
	found.upto = found.first - 1
	var erased uint64
	label, _ := os.ReadFile(filepath.Join(c.config.Dir, labelFile))
	_, err := fmt.Sscanf(string(label), labelFormat, &found.identity, &erased)
	if err != nil || found.identity != identityOf(info) || erased < c.config.Erased {
		return c.remove()
	}
	c.openSegments(&found)
	same, err := c.sharesHistory(ctx, &found)
	if err == nil && same {
		var cleaned Cleaned
		_, text, _ := bytes.Cut(label, []byte("\n"))
		if json.Unmarshal(text, &cleaned) == nil {
			c.cleaned.CompareAndSwap(nil, &cleaned)
		}
		c.replace(found)
		return nil
	}
	closeAll(found.segments)
	if err != nil {
		return err
	}
	return c.remove()
}

// openSegments opens the segments, and deletes all other files. A crash may have left the
// segments that a larger one replaces.
func (c *Copy) openSegments(found *contents) {
	entries, _ := os.ReadDir(c.config.Dir)
	var all []*segment
	for _, e := range entries {
		path := filepath.Join(c.config.Dir, e.Name())
		if e.Name() == labelFile {
			continue
		}
		s, err := openSegment(path)
		if err == nil && strings.HasSuffix(path, segmentSuffix) {
			all = append(all, s)
			continue
		}
		if err == nil {
			s.file.Close()
		}
		c.removeFile(path)
	}
	slices.SortFunc(all, func(a, b *segment) int { return cmp.Or(cmp.Compare(a.after, b.after), cmp.Compare(b.upto, a.upto)) })
	for _, s := range all {
		if s.after >= found.end() || len(found.segments) == 0 && s.upto > found.upto {
			found.segments = append(found.segments, s)
			continue
		}
		s.file.Close()
		c.removeFile(s.file.Name())
	}
	found.advance()
}

// sharesHistory is false if the log has lost its end, or uses the positions of the segments for other messages.
func (c *Copy) sharesHistory(ctx context.Context, found *contents) (bool, error) {
	if len(found.segments) == 0 {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, streams.StallMax)
	defer cancel()
	s, err := c.client.StreamUpto(ctx, streams.Messages, found.end())
	if err != nil || s.CachedInfo().State.LastSeq < found.end() {
		return false, err
	}
	newest := slices.MaxFunc(found.segments, func(a, b *segment) int { return cmp.Compare(a.newest, b.newest) }).newest
	if s.CachedInfo().State.LastTime.UnixNano() <= newest {
		return true, nil
	}
	_, next, err := c.client.GetIfExists(ctx, streams.Messages, streams.FirstSince(time.Unix(0, newest+1)))
	return next == 0 || next > found.end(), err
}

// write makes a batch a segment. It takes the place of all segments in its range.
func (c *Copy) write(b *batch) error {
	if len(c.contents.segments) == 0 {
		if err := c.writeLabel(c.contents.identity); err != nil {
			return err
		}
	}
	path := filepath.Join(c.config.Dir, b.fileName())
	if err := durable.Write(path, 0o600, b.writeSegment); err != nil {
		return err
	}
	s, err := openSegment(path)
	if err != nil {
		return err
	}
	next := c.contents
	next.segments = slices.DeleteFunc(slices.Clone(next.segments), func(old *segment) bool { return old.after >= s.after && old.upto <= s.upto })
	at, _ := slices.BinarySearchFunc(next.segments, s.after, func(old *segment, after uint64) int { return cmp.Compare(old.after, after) })
	next.segments = slices.Insert(next.segments, at, s)
	next.advance()
	c.replace(next)
	return nil
}

// replace changes the contents, and deletes the segments that they no longer have.
func (c *Copy) replace(next contents) {
	c.mu.Lock()
	before := c.contents
	c.contents = next
	c.mu.Unlock()
	kept, names := map[*segment]bool{}, map[span]bool{}
	for _, s := range next.segments {
		kept[s], names[span{after: s.after, upto: s.upto}] = true, true
	}
	for _, s := range before.segments {
		if kept[s] {
			continue
		}
		s.file.Close()
		if !names[span{after: s.after, upto: s.upto}] {
			c.removeFile(s.file.Name())
		}
	}
}

// removeFile discards the copy if it fails, because an erasure would miss that file.
func (c *Copy) removeFile(path string) {
	if err := os.RemoveAll(path); err != nil {
		c.Discard()
	}
}

// remove deletes the whole copy.
func (c *Copy) remove() error {
	c.tail.reset()
	c.cleaned.Store(nil)
	c.release()
	c.stale.Store(false)
	err := os.RemoveAll(c.config.Dir)
	if err != nil {
		c.stale.Store(true)
	}
	return err
}

// release closes the files.
func (c *Copy) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	closeAll(c.contents.segments)
	c.contents = contents{}
}

func closeAll(segments []*segment) {
	for _, s := range segments {
		s.file.Close()
	}
}

// diskOf returns zeros for a disk that cannot be measured.
func diskOf(dir string) (free, total int64) {
	var st unix.Statfs_t
	_ = unix.Statfs(dir, &st)
	return int64(st.Bavail) * int64(st.Bsize), int64(st.Blocks) * int64(st.Bsize)
}
