package wire

import (
	"strings"
	"testing"
)

func TestUnknownPathNamesTheAPIOnTheClientPort(t *testing.T) {
	got := checkHead(&requestHead{major: 1, minor: 1, path: "/"}).Message
	if strings.Contains(got, "only") || !strings.Contains(got, "--api-on-client-port") || !strings.Contains(got, "api.on_client_port") {
		t.Errorf("got %q", got)
	}
}
