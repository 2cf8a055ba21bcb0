package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/configitem"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// certificateMax is longer than the keepers try to obtain one certificate.
const certificateMax = 5 * time.Minute

// Settings returns the values of the item "settings" for the whole fleet, and the revision of its last change.
func (f *Fleet) Settings(ctx context.Context) (configitem.Values, uint64, error) {
	items, err := f.Config(ctx, f.Read)
	if err != nil {
		return nil, 0, err
	}
	i := slices.IndexFunc(items, func(k keeperapi.KnobInfo) bool { return k.Name == keeperapi.ConfigPrefix+configitem.Settings })
	if i < 0 {
		return nil, 0, errors.New("the keepers run a release that cannot distribute settings: upgrade all keepers and nodes")
	}
	for _, v := range items[i].Values {
		if v.Scope != keeperapi.Fleet || !keeperapi.IsDocument(items[i].Name, v.Value.Value) {
			continue
		}
		info, err := f.Document(ctx, v.Value.Value, "", f.Read)
		if err != nil {
			return nil, 0, err
		}
		values, err := configitem.ParseValues([]byte(strings.Join(info.Lines, "\n")))
		return values, items[i].Last, err
	}
	return configitem.Values{}, items[i].Last, nil
}

// AwaitCertificate waits until the keepers have a certificate for the fleet's domains, and no order is in progress.
func (f *Fleet) AwaitCertificate(ctx context.Context) (*keeperapi.ACMEStatus, error) {
	progress := Progress{Options: f.Options}
	for end := time.Now().Add(certificateMax); time.Now().Before(end); {
		s, err := f.Status(ctx)
		switch {
		case err != nil:
			return nil, err
		case s.ACME == nil || s.ACME.Busy:
		case s.ACME.Error != "":
			return nil, fmt.Errorf("cannot obtain a certificate: %s; the keepers keep trying, and repeating this command tries at once", s.ACME.Error)
		case s.ACME.Expires != 0:
			return s.ACME, nil
		}
		progress.Tell("waiting for the certificate")
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
	return nil, errors.New("the keepers have not obtained a certificate yet: see pushctl status and the log of the leading keeper")
}
