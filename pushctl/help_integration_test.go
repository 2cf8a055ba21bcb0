//go:build integration

package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/text/man"
	"github.com/urfave/cli/v2"
)

func TestManualNamesEveryCommandAndFlag(t *testing.T) {
	page := says(t, "man")
	each(func(c *cli.Command, path []string) {
		if !strings.Contains(page, man.Escape(strings.Join(path, " "))+"\n") {
			t.Errorf("the manual does not know %v", path)
		}
		for _, f := range c.Flags {
			if v, ok := f.(cli.VisibleFlag); ok && !v.IsVisible() {
				continue
			}
			for _, name := range f.Names() {
				if len(name) > 1 && !strings.Contains(page, man.Escape("--"+name)) {
					t.Errorf("the manual does not know --%s of %v", name, path)
				}
			}
		}
	})
	groff, err := exec.LookPath("groff")
	if err != nil {
		t.Skip("groff is not installed, the page is not typeset")
	}
	c := exec.Command(groff, "-man", "-ww", "-Tutf8", "-Kutf8", "-z")
	c.Stdin = strings.NewReader(page)
	if out, err := c.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("groff: %v\n%s", err, out)
	}
}
