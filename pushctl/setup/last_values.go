package setup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// addLastValues copies a node's stored last values, which are the same on all nodes.
func (m *manifest) addLastValues(ctx context.Context, node *pushdapi.Client) (err error) {
	m.LastValues, err = node.ExportLastValues(ctx)
	if refusal, ok := errors.AsType[*pushdapi.Error](err); ok && refusal.Status == http.StatusNotFound { // release 0.9.0 has none
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot back up the last values: %w", err)
	}
	if m.LastValues != "" {
		m.Format = formatWithLastValues
	}
	return nil
}

// restoreLastValues adds the backup's last values to those of a node, where any later value stays.
func (m *manifest) restoreLastValues(ctx context.Context, node *pushdapi.Client) error {
	if m.LastValues == "" {
		return nil
	}
	if err := node.ImportLastValues(ctx, strings.NewReader(m.LastValues)); err != nil {
		return fmt.Errorf("cannot restore the last values: %w", err)
	}
	return nil
}

// spreadLastValues restores the last values on all running nodes. A node that starts later copies them.
func (m *manifest) spreadLastValues(ctx context.Context, f *app.Fleet) error {
	if m.LastValues == "" {
		return nil
	}
	nodes, err := f.NearestClients(ctx)
	for _, node := range nodes {
		err = errors.Join(err, m.restoreLastValues(ctx, node))
	}
	return err
}
