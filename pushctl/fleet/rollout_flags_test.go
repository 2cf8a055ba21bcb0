package fleet

import (
	"flag"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestConfigSetStartsAnIntendedRollout(t *testing.T) {
	flags := flag.NewFlagSet("set", flag.ContinueOnError)
	for _, f := range configSetCommand(&app.Env{}).Flags {
		if err := f.Apply(flags); err != nil {
			t.Fatal(err)
		}
	}
	if err := flags.Parse([]string{"--plan", "1,all", "--soak", "45s", "--intended"}); err != nil {
		t.Fatal(err)
	}
	c := cli.NewContext(nil, flags, nil)
	got := rolloutOf(c, c.String("plan"), nil, nil)
	if !got.Intended || got.SoakMS != 45_000 || len(got.Steps) != 2 {
		t.Errorf("got %+v", got)
	}
}
