package distributed

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

// Preflight checks a change before the keepers commit it. It adds to CheckChange the checks that an
// operator can still act on, and that apply even if the node has nothing better.
func (i *Items) Preflight(values map[string]string, now time.Time) error {
	for _, item := range configitem.All() {
		id, changes := values[item.Knob()]
		if !changes {
			continue
		}
		if err := cmp.Or(i.CheckChange(item.Knob(), id, now), i.checkDocument(item.Name, id, now)); err != nil {
			return err
		}
	}
	return nil
}

// After returns the content that an item has after a change, or nil, and whether the change includes the item.
func (i *Items) After(item string, values map[string]string) (content []byte, changes bool) {
	id, changes := values[keeperapi.ConfigPrefix+item]
	if !changes {
		current, _ := i.c.Registry.Get(keeperapi.ConfigPrefix + item)
		id = current.Value
	}
	content, _ = i.Disk.read(id) // Preflight reports an unreadable document
	return content, changes
}

func (i *Items) checkDocument(item, id string, now time.Time) error {
	if id == knob.NoDocument {
		return nil
	}
	content, err := i.Disk.read(id)
	if err == nil {
		content, err = configitem.Check(item, content)
	}
	switch {
	case err != nil:
		return err
	case item == configitem.ClientCA:
		return tlsfile.CheckRoots(content, now)
	case item == configitem.Certificates:
		pairs, err := tlsfile.ParseBundle(content)
		return cmp.Or(err, tlsfile.CheckServing(pairs, i.c.TLSHosts, now), tlsfile.CheckIntermediates(i.Certificates.Get(), pairs))
	}
	return nil
}

// CheckChange returns why the running node must keep its version of an item, whatever the source of the
// change is. It does not apply to a restart: a certificate that expired while in use is better than none.
func (i *Items) CheckChange(name, id string, now time.Time) error {
	item := strings.TrimPrefix(name, keeperapi.ConfigPrefix)
	if id == knob.NoDocument && slices.Contains(i.c.Required, item) {
		return fmt.Errorf("cannot unset the item, because this node has no file for it (--require-config %s): replace the item with another version instead", item)
	}
	if !i.serving.Load() {
		return nil
	}
	for _, s := range i.sources {
		err := s.checkChange(item, id, now)
		if err != nil && id == knob.NoDocument {
			return fmt.Errorf("cannot return to the node's own files: %w", err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// MarkServing says that the versions in effect are in use, so that CheckChange protects them.
func (i *Items) MarkServing() { i.serving.Store(true) }
