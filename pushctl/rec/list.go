package rec

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func recFieldsCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "fields", Usage: "list the recorded metrics (fields)",
		UsageText: "pushctl rec fields [WORD] [--file DIR]",
		Description: `If you give WORD, the command lists only the fields whose name or description contains that word.

  pushctl rec fields retransmit
  pushctl rec fields -o wide`,
		Flags:  []cli.Flag{fileFlag()},
		Action: onMemories(e, 0, 1, recFields),
	}
}

func recFields(o *app.Options, c *cli.Context, ms []memory) error {
	r := app.Ask(c.Context, ms[:1], func(ctx context.Context, m memory) ([]pushdapi.RecField, error) { return m.fields(ctx) })
	if len(r.Vals) == 0 {
		return unread(r)
	}
	word := strings.ToLower(c.Args().First())
	fields := slices.DeleteFunc(r.Vals[0], func(f pushdapi.RecField) bool {
		return !strings.Contains(f.Name, word) && !strings.Contains(strings.ToLower(f.Help), word)
	})
	if len(fields) == 0 {
		return fmt.Errorf("no field has %q in its name or description; pushctl rec fields lists all fields", word)
	}
	return o.Print(app.Rows(fields, func() []string { return table.RecFields(fields, o.Wide(), o.Style) }))
}

func recStatusCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show the recorder's state and overhead",
		UsageText: "pushctl rec status [--file DIR]",
		Description: `  pushctl rec status
  pushctl rec status --file /var/lib/pushd/recorder`,
		Flags:  []cli.Flag{fileFlag()},
		Action: onMemories(e, 0, 0, recStatus),
	}
}

func recStatus(o *app.Options, c *cli.Context, ms []memory) error {
	r := app.Ask(c.Context, ms, func(ctx context.Context, m memory) (*pushdapi.RecState, error) { return m.state(ctx) })
	if len(r.Vals) == 0 {
		return unread(r)
	}
	files := len(app.Several(c, "file")) > 0
	return errors.Join(o.Print(app.Each(r.Vals, func() []string {
		return app.Blocks(r.Vals, func(s *pushdapi.RecState) []string { return table.RecStatus(s, files, o.Style) })
	})), unread(r))
}

func recBundlesCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "bundles", Usage: "list the profiles captured during slow periods",
		UsageText: "pushctl rec bundles",
		Description: `When a node detects a slowdown, it saves a diagnostic bundle. The settings "recorder.trigger_wait" and "recorder.trigger_sched" define what counts as a slowdown. A bundle contains profiles, the node's metrics, a list of the slowest connections, and records at 100 ms resolution from around that time. The newest bundle is listed first.

  pushctl rec bundles
  pushctl rec bundle 20261128T140307`,
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			a := app.Ask(c.Context, nodes, func(ctx context.Context, n *pushdapi.Client) ([]pushdapi.RecBundle, error) { return n.RecBundles(ctx) })
			if len(a.Vals) == 0 {
				return a.Err()
			}
			rows := slices.Concat(a.Vals...)
			slices.SortStableFunc(rows, func(a, b pushdapi.RecBundle) int { return cmp.Compare(b.ID, a.ID) })
			v := app.Rows(rows, func() []string { return table.RecBundles(rows, o.Now(), o.Wide(), o.Style) })
			return errors.Join(o.Print(v), a.Err())
		}),
	}
}

func recBundleCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "bundle", Usage: "download and unpack a diagnostic bundle",
		UsageText: "pushctl rec bundle ID [-o DIR]",
		Description: `  pushctl rec bundle 20261128T140307
  pushctl rec bundle 20261128T140307 -o /tmp
  pushctl rec show --every 100ms --file 20261128T140307/rec --from 14:03`,
		Flags:        []cli.Flag{&cli.StringFlag{Name: "dir", Aliases: []string{"o"}, Usage: "unpack into a subdirectory of `DIR` that is named after the bundle's ID", Value: "."}},
		BashComplete: app.FirstWord(bundlesInReach),
		Action:       e.On(1, 1, fetchBundle),
	}
}

// unpackMax bounds what a bundle may unpack to, in bytes.
const unpackMax = 1 << 30

// fetchBundle asks the nodes in turn: an id belongs to one of them.
func fetchBundle(o *app.Options, c *cli.Context) error {
	id := c.Args().First()
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	for _, n := range nodes {
		packed.Reset()
		if _, err = n.RecBundle(c.Context, id, &packed); err == nil || !app.IsNotFound(err) {
			break
		}
	}
	if err != nil {
		if !app.IsNet(err) {
			return err
		}
		return app.Silence(nodes[0].Addr(), err)
	}
	dir := filepath.Join(c.String("dir"), id)
	files, err := unpack(&packed, dir)
	if err != nil {
		return fmt.Errorf("unpack bundle: %w", err)
	}
	d := unpacked{Dir: dir, Files: files}
	return o.Print(app.One(d, func() []string { return d.lines() }))
}

// unpacked is the document of rec bundle.
type unpacked struct {
	Dir   string   `json:"dir"`
	Files []string `json:"files"`
}

func (d *unpacked) lines() []string {
	lines := []string{d.Dir}
	for _, f := range d.Files {
		lines = append(lines, "  "+table.Safe(f))
	}
	return append(lines, "", "go tool pprof "+filepath.Join(d.Dir, "goroutine.pb.gz"), "pushctl rec show --every 100ms --file "+filepath.Join(d.Dir, "rec"))
}

// unpack writes the files of a tar in gzip below a new folder. os.Root keeps
// names from leading out of it.
func unpack(r io.Reader, dir string) (names []string, err error) {
	z, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o777); err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o777); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	left := int64(unpackMax)
	for t := tar.NewReader(z); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			return names, nil
		}
		if err != nil {
			return names, err
		}
		if left -= h.Size; left < 0 {
			return names, fmt.Errorf("the unpacked bundle is larger than %d bytes", int64(unpackMax))
		}
		data, err := io.ReadAll(t)
		if err != nil {
			return names, err
		}
		if err := root.MkdirAll(filepath.Dir(h.Name), 0o777); err != nil {
			return names, err
		}
		if err := root.WriteFile(h.Name, data, 0o666); err != nil {
			return names, err
		}
		names = append(names, h.Name)
	}
}
