package distributed

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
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
		inUse, _ := i.TLSInUse()
		return cmp.Or(err, tlsfile.CheckServing(pairs, i.c.TLSHosts, now), tlsfile.CheckIntermediates(inUse, pairs))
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
	current, _ := i.c.Registry.Get(name)
	var err error
	switch item {
	case configitem.Certificates:
		if next := i.certificates(id); next != nil {
			inUse, _ := i.TLSInUse()
			err = tlsfile.CheckReplacement(inUse, next, i.c.TLSHosts, now)
		}
	case configitem.ClientCA:
		if next := i.clientCA(id); next != nil {
			err = tlsfile.CheckRootsReplacement(i.clientCA(current.Value), next, now)
		}
	}
	if err != nil && id == knob.NoDocument {
		return fmt.Errorf("cannot return to the node's own files: %w", err)
	}
	return err
}

// certificates returns the certificates that a value stands for, or nil. The registry reports an unreadable document.
func (i *Items) certificates(id string) []tls.Certificate {
	if id == knob.NoDocument {
		pairs, _ := i.c.LocalTLS()
		return pairs
	}
	content, _ := i.Disk.read(id)
	pairs, _ := tlsfile.ParseBundle(content)
	return pairs
}

// clientCA is like certificates, for the PEM text of the client CAs.
func (i *Items) clientCA(id string) []byte {
	if id == knob.NoDocument {
		_, text := i.c.LocalTLS()
		return text
	}
	text, _ := i.Disk.read(id)
	return text
}

// TLSInUse returns the certificates and the PEM text of the client CAs, from the items or else the node's own files.
func (i *Items) TLSInUse() ([]tls.Certificate, []byte) {
	certs := i.Certificates.Get()
	if certs == nil {
		certs = i.certificates(knob.NoDocument)
	}
	ca, _ := i.c.Registry.Get(keeperapi.ConfigPrefix + configitem.ClientCA)
	return certs, i.clientCA(ca.Value)
}
