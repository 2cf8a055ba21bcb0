package configitem

import (
	"errors"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

func TestTwoSecretsAreNotOneWrappedSecret(t *testing.T) {
	f := func(text string, want error) {
		t.Helper()
		if _, err := Check(TokenSecret, []byte(text)); !errors.Is(err, want) {
			t.Errorf("%q: %v", text, err)
		}
	}
	line := strings.Repeat("x+", 32) + "\n"
	f(line+line, textfile.ErrAmbiguous)
	f(line+line[:43]+"=\n", textfile.ErrAmbiguous)
	f(strings.Repeat("0f", 32)+"\n"+line[:43]+"=\n", textfile.ErrAmbiguous)
	f(line+line[:22]+"==\n", nil) // the second line is too short for a secret
}
