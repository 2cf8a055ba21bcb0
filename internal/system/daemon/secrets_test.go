package daemon

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestLogHidesSecretsInURLs(t *testing.T) {
	for _, journald := range []bool{false, true} {
		var out strings.Builder
		newLogger(&out, slog.LevelInfo, false, journald).Warn("no nats://SECRET@a", "url", "nats://u:SECRET@a", "err", errors.New(`Get "https://a/?k=SECRET"`))
		if got := out.String(); strings.Contains(got, "SECRET") || !strings.Contains(got, "nats://u:xxxxx@a") {
			t.Error(got)
		}
	}
}
