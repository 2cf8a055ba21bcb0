package rec

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func recExportCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "export recorded metrics for other tools",
		UsageText: "pushctl rec export --openmetrics|--csv|--json [-f FILE] [--from TIME] …",
		Description: `The OpenMetrics output contains the raw counters with timestamps. You can import it into Prometheus with "promtool tsdb create-blocks-from openmetrics". The CSV and JSON outputs contain rates per second instead.

  pushctl rec export --openmetrics --from 14:00 --to 14:10 -f incident.txt
  pushctl rec export --csv --from -1h --fields queued,drops | sqlite3 …`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "openmetrics", Usage: "write OpenMetrics text"},
			&cli.BoolFlag{Name: "csv", Usage: "write CSV, with one row per record"},
			&cli.StringFlag{Name: "out", Aliases: []string{"f"}, Usage: "write to `FILE` instead of standard output"},
		}, spanFlags("-1h")...),
		Action: onMemories(e, 0, 0, recExport),
	}
}

func recExport(o *app.Options, c *cli.Context, ms []memory) error {
	metrics, rows := c.Bool("openmetrics"), c.Bool("csv") || o.Format == "csv"
	if n := count(metrics, rows, o.Format == "json"); n != 1 {
		return app.Usagef("rec export: use one of --openmetrics, --csv and --json")
	}
	s, err := span(o, c, nil)
	if err != nil {
		return err
	}
	r, err := s.series(c.Context, ms, metrics)
	if err != nil {
		return err
	}
	write := func(w io.Writer) error {
		switch {
		case metrics:
			return writeOpenMetrics(w, r.Vals)
		case rows:
			return writeSeriesCSV(w, r.Vals)
		}
		var docs []any
		for _, series := range r.Vals {
			docs = append(docs, seriesDoc(series))
		}
		return app.WriteJSON(w, docs)
	}
	return errors.Join(toFile(o, c.String("out"), write), unread(r))
}

func count(all ...bool) (n int) {
	for _, b := range all {
		if b {
			n++
		}
	}
	return n
}

// toFile has f write to a file, or to the output for "".
func toFile(o *app.Options, path string, f func(io.Writer) error) error {
	if path == "" {
		return f(o.Data())
	}
	return o.WriteFile(path, app.Shared, f)
}

// openMetric is how a field is called there.
type openMetric struct {
	name, kind, unit string
	scale            float64
}

// openMetricOf names a field by the rules of OpenMetrics: unit last, then
// _total for counters. Shares of a core are counted in seconds.
func openMetricOf(f *record.Field) openMetric {
	m := openMetric{name: "pushd_rec_" + strings.ReplaceAll(f.Name, ".", "_"), kind: "gauge", scale: f.Shown(1)}
	switch f.Unit {
	case "B":
		m.unit = "bytes"
		m.name = strings.TrimSuffix(m.name, "_bytes")
	case "s":
		m.unit = "seconds"
	case "%":
		m.unit = "seconds"
		m.scale /= 100
	}
	if m.unit != "" {
		m.name += "_" + m.unit
	}
	if f.Kind == record.Counter {
		m.kind = "counter"
	}
	return m
}

// writeOpenMetrics writes all samples of a field together, as the form wants.
func writeOpenMetrics(w io.Writer, all []*table.RecSeries) error {
	b := bufio.NewWriter(w)
	done := map[string]bool{}
	for _, of := range all {
		for i := range of.Fields {
			f := &of.Fields[i]
			if done[f.Name] {
				continue
			}
			done[f.Name] = true
			m := openMetricOf(f)
			fmt.Fprintf(b, "# TYPE %s %s\n", m.name, m.kind)
			if m.unit != "" {
				fmt.Fprintf(b, "# UNIT %s %s\n", m.name, m.unit)
			}
			if f.Help != "" {
				fmt.Fprintf(b, "# HELP %s %s\n", m.name, strings.NewReplacer(`\`, `\\`, "\n", " ", `"`, `\"`).Replace(f.Help))
			}
			for _, s := range all {
				writeSamples(b, &m, s, s.Field(f.Name))
			}
		}
	}
	b.WriteString("# EOF\n")
	return b.Flush()
}

func writeSamples(b *bufio.Writer, m *openMetric, s *table.RecSeries, i int) {
	if i < 0 {
		return
	}
	series := m.name
	if m.kind == "counter" {
		series += "_total"
	}
	series += "{node=" + strconv.Quote(s.Node) + "} "
	for k, raw := range s.Raw[i] {
		if raw == record.Missing {
			continue
		}
		b.WriteString(series)
		b.WriteString(sampleText(float64(raw) * m.scale))
		b.WriteByte(' ')
		b.WriteString(strconv.FormatFloat(float64(s.At[k])/1000, 'f', 3, 64))
		b.WriteByte('\n')
	}
}

// sampleText writes whole numbers in full; of others what a float64 holds for
// certain, so that 10.04 does not become 10.040000000000001.
func sampleText(v float64) string {
	if v == math.Trunc(v) {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return strconv.FormatFloat(v, 'g', 15, 64)
}
