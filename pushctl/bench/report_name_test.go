package bench

import (
	"flag"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestReportNoneNamesNoFiles(t *testing.T) {
	for value, want := range map[string]string{"none": "", "": "", "./none": "./none"} {
		flags := flag.NewFlagSet("", flag.ContinueOnError)
		flags.String("report", value, "")
		if got := reportName(cli.NewContext(nil, flags, nil)); got != want {
			t.Errorf("--report %q: got %q, want %q", value, got, want)
		}
	}
}
