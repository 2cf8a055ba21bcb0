package diagnose

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

const (
	storedReaders = 3               // nodes through which the store is read
	storedGroups  = 16              // followed groups that are read
	storedTimeout = 2 * time.Second // for these reads
	storedGrace   = time.Second     // for a stored message to reach the node
)

// notArrived counts the stored messages for a connection's user that do not reach its node within storedGrace.
func (w *whying) notArrived(ctx context.Context, node *pushdapi.Client, seen *pushdapi.Watched) (count int64, err error) {
	if seen.Store == nil {
		return 0, nil
	}
	pages, err := w.readStore(ctx, node, seen)
	if len(pages) == 0 {
		return 0, err
	}
	later, watchErr := node.Watch(ctx, seen.Conn.Conn, storedGrace)
	if watchErr != nil || later.Store == nil {
		return 0, watchErr
	}
	for _, page := range pages {
		count += countAfter(page, later.Store.Position)
	}
	return count, err
}

// readStore returns a page for the user and each followed group, if they have messages after the node's position.
// It prefers other nodes, because this node may be cut off from the store.
func (w *whying) readStore(ctx context.Context, node *pushdapi.Client, seen *pushdapi.Watched) ([]*pushdapi.History, error) {
	ctx, cancel := context.WithTimeout(ctx, storedTimeout)
	defer cancel()
	readers := slices.DeleteFunc(slices.Clone(w.nodes), func(c *pushdapi.Client) bool { return c == node })
	readers = append(readers, node)
	readers = readers[:min(len(readers), storedReaders)]
	names := append([]string{seen.Conn.User}, seen.Store.Follows[:min(len(seen.Store.Follows), storedGroups)]...)
	pages, errs := make([]*pushdapi.History, len(names)), make([]error, len(names))
	var reads sync.WaitGroup
	for i, name := range names {
		reads.Go(func() {
			a := app.Ask(ctx, readers, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.History, error) {
				if i == 0 {
					return c.MessagesAfter(ctx, name, seen.Store.Position)
				}
				return c.GroupMessagesAfter(ctx, name, seen.Store.Position)
			})
			if len(a.Vals) == 0 {
				errs[i] = a.Silent[0].Err // one cause is enough for a note
				return
			}
			pages[i] = slices.MaxFunc(a.Vals, func(a, b *pushdapi.History) int { return cmp.Compare(a.Count, b.Count) })
		})
	}
	reads.Wait()
	return slices.DeleteFunc(pages, func(p *pushdapi.History) bool { return p == nil || p.Count == 0 }), cmp.Or(errs...)
}

// countAfter returns how many of the messages that a page counts are certain to follow a position.
func countAfter(page *pushdapi.History, position uint64) int64 {
	for i, raw := range page.Messages {
		var m struct{ Seq uint64 }
		err := json.Unmarshal(raw, &m)
		if err == nil && m.Seq > position {
			return page.Count - int64(i)
		}
	}
	return 0
}
