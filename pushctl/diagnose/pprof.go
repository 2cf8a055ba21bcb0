package diagnose

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/urfave/cli/v2"
)

// profiles are the kinds that a node serves.
func profiles() []string {
	return []string{"heap", "goroutine", "profile", "mutex", "block", "allocs", "trace"}
}

// Pprof fetches profiles.
func Pprof(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "pprof", Category: "profile", Usage: "fetch a pprof profile from a node",
		UsageText: "pushctl pprof [KIND] [--for TIME] [-f FILE]",
		Description: `KIND is one of "profile", "heap", "goroutine", "mutex", "block", "allocs" and "trace". The default is "profile", which is a CPU profile. Open the file with "go tool pprof", or with "go tool trace" if it is a trace.

  pushctl pprof
  pushctl pprof heap -f heap.pb.gz
  pushctl pprof allocs --for 30s         only the allocations of the next 30 s`,
		Flags: []cli.Flag{
			&cli.GenericFlag{Name: "for", Value: &app.Span{}, Usage: "collect data for `TIME`; the default is 10s for \"profile\", \"mutex\" and \"block\", 1s for \"trace\", and an instant snapshot for the other kinds"},
			&cli.IntFlag{Name: "seconds", Usage: "same as --for, with a time of `N` seconds"},
			&cli.StringFlag{Name: "file", Aliases: []string{"f"}, Usage: "write to `FILE` instead of NODE-KIND-TIME.pb.gz"},
		},
		BashComplete: app.FirstWord(func(*app.Typing) []app.Candidate { return app.PlainWords(profiles()) }),
		Action: e.On(0, 1, func(o *app.Options, c *cli.Context) error {
			kind := c.Args().First()
			if kind == "" {
				kind = "profile"
			}
			if err := app.OneOf(kind, profiles()); err != nil {
				return app.Usagef("pprof %s: %w", kind, err)
			}
			return fetchProfile(c, o, kind)
		}),
	}
}

// fetched is the document of pprof.
type fetched struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	Open  string `json:"open"` // command that reads the file
}

func fetchProfile(c *cli.Context, o *app.Options, kind string) error {
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	if len(nodes) > 1 {
		return app.Usagef("pprof profiles one node at a time: select the node with --node")
	}
	n, err := profileSeconds(c, kind)
	if err != nil {
		return err
	}
	node := nodes[0]
	file := c.String("file")
	if file == "" {
		file = profileFile(app.NodeName(c.Context, node), kind, o.Now())
	}
	var size int64
	err = o.WriteFile(file, app.Private, func(w io.Writer) (err error) {
		size, err = node.Profile(c.Context, kind, time.Duration(n)*time.Second, w)
		if err != nil {
			return app.Silence(node.Addr(), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	tool := "go tool pprof "
	if kind == "trace" {
		tool = "go tool trace "
	}
	d := fetched{file, size, tool + file}
	return o.Print(app.One(d, func() []string {
		return []string{fmt.Sprintf("%s  %s", d.File, units.Bytes(d.Bytes)), d.Open}
	}))
}

// profileMax is the longest that a node watches, in seconds.
const profileMax = 60

// profileSeconds reads --for or --seconds.
func profileSeconds(c *cli.Context, kind string) (int, error) {
	n, d := c.Int("seconds"), c.Duration("for")
	switch {
	case c.IsSet("seconds") && c.IsSet("for"):
		return 0, app.Usagef("--for cannot be combined with --seconds: remove one of them")
	case c.IsSet("seconds") && (n < 1 || n > profileMax):
		return 0, app.Usagef("--seconds %d: expected 1 to %d", n, profileMax)
	case d%time.Second != 0 || d > profileMax*time.Second:
		return 0, app.Usagef("--for %s: expected whole seconds from 1s to %ds", d, profileMax)
	}
	return cmp.Or(n, int(d/time.Second), defaultSeconds(kind)), nil
}

// defaultSeconds is how long a profile watches if nothing is said; 0 is a look
// at the state. Waits for locks are only sampled while somebody watches.
func defaultSeconds(kind string) int {
	switch kind {
	case "profile", "mutex", "block":
		return 10
	case "trace":
		return 1 // one second of events is megabytes
	}
	return 0
}

// profileFile names a profile after its node, kind and time, in letters that
// need no quoting.
func profileFile(node, kind string, at time.Time) string {
	node = strings.Trim(regexp.MustCompile(`[^A-Za-z0-9._-]+`).ReplaceAllString(node, "-"), "-.")
	ext := ".pb.gz"
	if kind == "trace" {
		ext = ".trace"
	}
	return fmt.Sprintf("%s-%s-%s%s", node, kind, at.Format("20060102T150405"), ext)
}
