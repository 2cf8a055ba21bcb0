package maintain

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/shards"
)

// A backup of several shards is the records of one shard after the other. It does not name the shards: a
// restore puts each record where its name belongs then.

// target is a shard of an operation.
type target struct {
	*inbox.Inbox
	layout *shards.Layout
	number store.Shard
}

// owns leaves out the records that a move has left behind.
func (t target) owns(r *storebackup.Record) bool {
	if r.Kind == storebackup.Job {
		return t.number == 0
	}
	return t.layout.ShardOf(r.Name) == t.number
}

// named adds the shard to an error of a store that has several.
func (t target) named(err error) error {
	if e, ok := errors.AsType[*pushdapi.Error](err); ok && t.layout.Len() > 1 {
		return refuse(e.Status, e.Code, "shard %s: %s", t.layout.Name(t.number), e.Message)
	}
	return err
}

const recoverHint = "; if two of three hosts are permanently lost, see pushctl recover --help"

// probeMax is long enough for a shard to elect a leader.
const probeMax = 8 * time.Second

// probe fails if the shard does not answer within probeMax.
func (t target) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeMax)
	defer cancel()
	_, err := t.Maintenance.Paused(ctx)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return refuse(http.StatusServiceUnavailable, "store_failed", "the store is not responding: check its nodes with pushctl store, and try again"+recoverHint)
	}
	return refuse(http.StatusServiceUnavailable, "store_failed", "the store failed: %s; check it with pushctl store, and try again"+recoverHint, err)
}

// open returns the shard with a name, or all shards for "".
func (s *Service) open(ctx context.Context, l *shards.Layout, name string) (all []target, err error) {
	only, known := l.Find(name)
	if !known {
		return nil, refuse(http.StatusNotFound, "not_found", "there is no shard %.40q: see pushctl shards", name)
	}
	for number := range store.Shard(l.Len()) {
		if name != "" && number != only {
			continue
		}
		t := target{l.Manager(number).Await(ctx), l, number}
		if all = append(all, t); t.Inbox == nil {
			return nil, t.named(refuse(http.StatusServiceUnavailable, "store_failed", "this node has no message store: check that the nodes with --inbox are running"+recoverHint))
		}
	}
	return all, nil
}

// scan calls each with the records of a backup of the shard.
func (t target) scan(ctx context.Context, each func(*storebackup.Header, *storebackup.Record) error) error {
	from, to := io.Pipe()
	defer from.Close()
	go func() { to.CloseWithError(t.Maintenance.Backup(ctx, to)) }() // ends with the backup, or when from is closed
	_, _, err := storebackup.Read(from, each)
	return err
}

// backupAll writes one backup of several shards.
func (s *Service) backupAll(ctx context.Context, from []target, w io.Writer) error {
	h := storebackup.Header{Created: time.Now().UTC(), Node: from[0].Node(), Edits: s.Revocations.HasEdits()}
	for _, t := range from {
		if state := t.Log.State(); state != nil {
			h.Records += state.Messages
		}
		h.TicketKeys = append(h.TicketKeys, t.TicketKeys()...)
	}
	out, err := storebackup.NewWriter(w, h)
	if err != nil {
		return err
	}
	for _, t := range from {
		err := t.scan(ctx, func(_ *storebackup.Header, r *storebackup.Record) error {
			if !t.owns(r) {
				return nil
			}
			return out.Write(r)
		})
		if err != nil {
			return t.named(storeError(err))
		}
	}
	if s.Store.Layout().Placement().Revision != from[0].layout.Placement().Revision {
		return storeError(errors.New("the assignment of prefixes to shards changed during the backup"))
	}
	return out.Close()
}

// restoreAll restores the shards one by one, and leaves alone those of which the backup has nothing.
func (s *Service) restoreAll(ctx context.Context, into []target, file *os.File, h storebackup.Header, progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error) {
	if r := into[0].layout.Placement().Moving(); r != nil {
		return nil, refuse(http.StatusConflict, "store_paused", "the prefix %q is being moved: finish the move, or run pushctl shards cancel", r.Prefix)
	}
	sum := &pushdapi.StoreRestored{Created: h.Created}
	for _, t := range into {
		part, err := s.restorePart(ctx, t, h, false, progress, func(write func(*storebackup.Record) error) error {
			_, _, err := storebackup.Read(io.NewSectionReader(file, 0, math.MaxInt64), func(_ *storebackup.Header, r *storebackup.Record) error {
				if !t.owns(r) {
					return nil
				}
				return write(r)
			})
			return err
		})
		if err != nil && sum.Shards != nil {
			return nil, fmt.Errorf("only the shards %s were restored; the next shard failed: %w", strings.Join(sum.Shards, ", "), t.named(err))
		} else if err != nil {
			return nil, t.named(err)
		}
		if part.Total() > 0 {
			sum.Shards = append(sum.Shards, t.layout.Name(t.number))
		}
		sum.Messages, sum.Acks, sum.Follows, sum.JobRecords = sum.Messages+part.Messages, sum.Acks+part.Acks, sum.Follows+part.Follows, sum.JobRecords+part.JobRecords
		sum.Expired, sum.Kept = sum.Expired+part.Expired, sum.Kept+part.Kept
	}
	return sum, nil
}

// restorePart restores the records that fill writes. Without any it does not pause the shard.
func (s *Service) restorePart(ctx context.Context, t target, h storebackup.Header, lossless bool, progress func(pushdapi.RestoreStep), fill func(write func(*storebackup.Record) error) error) (*pushdapi.StoreRestored, error) {
	file, err := s.tempFile()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	out, err := storebackup.NewWriter(file, h)
	if err != nil {
		return nil, err
	}
	empty := true
	if err := cmp.Or(fill(func(r *storebackup.Record) error { empty = false; return out.Write(r) }), out.Close()); err != nil {
		return nil, err
	}
	if empty {
		return &pushdapi.StoreRestored{Created: h.Created}, nil
	}
	return s.restore(ctx, t.Inbox, file, lossless, progress)
}

// Import copies the data of the prefix that is being moved from the main shard to its new shard. All nodes
// must have confirmed the placement's revision, so that they no longer change that data. It may be repeated.
func (s *Service) Import(ctx context.Context, revision uint64, progress func(pushdapi.RestoreStep)) (*pushdapi.StoreRestored, error) {
	l := s.Store.Layout()
	rule := l.Placement().Moving()
	if l.Placement().Revision != revision || rule == nil || rule.Shard == "" {
		return nil, refuse(http.StatusConflict, "no_move", "this node has no record of a shard move at revision %d: use pushctl shards place", revision)
	}
	from, err := s.open(ctx, l, keeperapi.MainShard)
	if err != nil {
		return nil, err
	}
	into, err := s.begin(ctx, rule.Shard)
	if err != nil {
		return nil, err
	}
	defer s.busy.Unlock()
	var copied, done uint64
	var refusal error
	report := throttled(progress)
	result, err := s.restorePart(ctx, into[0], storebackup.Header{Created: time.Now().UTC(), TicketKeys: from[0].TicketKeys()}, true, progress, func(write func(*storebackup.Record) error) error {
		err := from[0].scan(ctx, func(h *storebackup.Header, r *storebackup.Record) error {
			done++
			report(pushdapi.StepScan, done, h.Records)
			if r.Kind == storebackup.Follows && from[0].owns(r) {
				refusal = checkFollows(r, rule.Prefix)
			}
			if refusal != nil || r.Kind == storebackup.Job || !strings.HasPrefix(store.UserOf(r.Name), rule.Prefix) {
				return refusal
			}
			copied = max(copied, r.Seq)
			return write(r)
		})
		return cmp.Or(refusal, storeError(err))
	})
	if err == nil {
		result.Copied = copied
	}
	return result, err
}

// checkFollows refuses a move that would put a user and a group that they follow into different shards.
func checkFollows(r *storebackup.Record, prefix string) error {
	var follows struct{ Groups []string }
	_ = json.Unmarshal(r.Data, &follows) // a record of another form has no groups
	moves := strings.HasPrefix(r.Name, prefix)
	if i := slices.IndexFunc(follows.Groups, func(g string) bool { return strings.HasPrefix(g, prefix) != moves }); i >= 0 {
		return refuse(http.StatusConflict, "follows", "the user %q follows the group %q, and only one of them has the prefix %q: remove these subscriptions first", r.Name, follows.Groups[i], prefix)
	}
	return nil
}
