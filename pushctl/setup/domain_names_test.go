package setup

import (
	"flag"
	"slices"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestDomainsInUsualSpellings(t *testing.T) {
	flags := flag.NewFlagSet("init", flag.ContinueOnError)
	flags.String("domain", "Bücher.example, Push.example.", "")
	got := domainsOf(cli.NewContext(nil, flags, nil))
	if want := []string{"xn--bcher-kva.example", "push.example"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
