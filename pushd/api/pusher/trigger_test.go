package pusher

import (
	"strings"
	"testing"
)

func TestEventThatIsNotUTF8IsRefused(t *testing.T) {
	if err := decode([]byte("{\"channel\":\"jos\xe9\"}"), new(event)); err == nil || !strings.Contains(err.Error(), "not UTF-8") {
		t.Errorf("got %v", err)
	}
}
