package member

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/keeper/acme"
)

func (m *Member) newACME() *acme.Manager {
	return acme.New(acme.Config{Item: m.state.Item, Scoped: m.state.ScopedItem, Earlier: m.state.EarlierItems, ChangedBy: m.changedBy, Revision: m.state.Revision,
		KeyFile: filepath.Join(m.cfg.Store.Dir, "acme-account.key"), Now: time.Now, Log: m.log,
		Suspended: func() bool {
			settings := m.state.Trust().Settings
			return settings != nil && settings.Drill
		},
		SetItems: func(ctx context.Context, items acme.Items, ifRev uint64) error {
			return m.api.SetItems(ctx, acme.Author, items, ifRev)
		}})
}

// changedBy returns who has set the fleet's version of an item.
func (m *Member) changedBy(item string) string {
	values, _, _ := m.state.Values()
	v := values[keeperapi.Fleet][keeperapi.ConfigPrefix+item]
	if v == nil {
		return ""
	}
	return v.Who
}

// seedItems sets the configuration items that pushctl init has prepared. It waits for a node that can check them.
func (m *Member) seedItems(ctx context.Context) {
	if m.cfg.Identity == "" {
		return
	}
	path := m.cfg.Identity.Path(identity.ItemsFile)
	for failures := 1; ctx.Err() == nil; failures++ {
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return
		}
		for m.nodes.Len() == 0 && ctx.Err() == nil {
			pause(ctx, 100*time.Millisecond)
		}
		if err == nil {
			err = m.setMissingItems(ctx, text)
		}
		if err == nil {
			err = os.Remove(path)
		}
		if err != nil && ctx.Err() == nil {
			m.log.Warn("cannot set the configuration from pushctl init yet; retrying", "file", path, "err", err)
			pause(ctx, backoff.Delay(failures, 250*time.Millisecond, time.Minute))
		}
	}
}

func (m *Member) setMissingItems(ctx context.Context, text []byte) error {
	var items map[string][]byte
	if err := json.Unmarshal(text, &items); err != nil {
		return err
	}
	revision := m.state.Revision()
	maps.DeleteFunc(items, func(name string, _ []byte) bool { return m.state.Item(name) != nil })
	if len(items) == 0 {
		return nil
	}
	return m.api.SetItems(ctx, "pushctl init", items, revision)
}
