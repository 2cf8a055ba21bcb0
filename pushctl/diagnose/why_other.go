//go:build !linux

package diagnose

import (
	"context"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
)

func (w *whying) look(context.Context, *pushdapi.Client) probed {
	return probed{missing: []why.Missing{{What: withoutProbes, Why: "probes need Linux"}}}
}
