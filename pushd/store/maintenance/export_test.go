//go:build integration

package maintenance

import (
	"context"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
)

var ErrNoSpace = errNoSpace

func (op *Operator) ScanMessages(ctx context.Context, after, upto uint64, each func(*storebackup.Record) error) error {
	return op.scanMessages(ctx, after, upto, each)
}
