package rec

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/chart"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func recPlotCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "plot", Usage: "plot a time range as an image or an HTML page",
		UsageText: "pushctl rec plot [-f FILE.png|FILE.html] [--from TIME] [--fields NAME,…]",
		Description: `This command draws one chart per field, with one line per node. The charts mark the moments when a runtime setting (knob) changed or a node detected a slowdown.

  pushctl rec plot --from -1h -f hour.png
  pushctl rec plot --from 14:00 --to 14:10 --fields queued,oldest -f page.html`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "out", Aliases: []string{"f"}, Usage: "write to `FILE`, whose name must end in .png or .html", Value: "rec.png"},
		}, spanFlags("-10m")...),
		Action: onMemories(e, 0, 0, recPlot),
	}
}

func recPlot(o *app.Options, c *cli.Context, ms []memory) error {
	path := c.String("out")
	html := strings.HasSuffix(path, ".html")
	if !html && !strings.HasSuffix(path, ".png") {
		return app.Usagef("-f %s: the file name must end in .png or .html", path)
	}
	s, err := span(o, c, recShort())
	if err != nil {
		return err
	}
	r, err := s.series(c.Context, ms, false)
	if err != nil {
		return err
	}
	sheet := sheetOf(&s, r.Vals)
	var b bytes.Buffer
	write := sheet.WritePNG
	if html {
		write = sheet.WriteHTML
	}
	if err := write(&b); err != nil {
		return err
	}
	if err := o.WriteFile(path, app.Shared, app.Content(b.Bytes())); err != nil {
		return err
	}
	d := plotted{path, int64(b.Len()), len(sheet.Charts)}
	v := app.One(d, func() []string {
		return []string{fmt.Sprintf("%s  %s, %d charts", d.File, units.Bytes(d.Bytes), d.Charts)}
	})
	return errors.Join(o.Print(v), unread(r))
}

// plotted is the document of rec plot.
type plotted struct {
	File   string `json:"file"`
	Bytes  int64  `json:"bytes"`
	Charts int    `json:"charts"`
}

// marksDrawn bounds the marks of a picture; the latest are drawn.
const marksDrawn = 12

func sheetOf(s *recSpan, all []*table.RecSeries) *chart.Sheet {
	from := s.from.UnixMilli()
	var nodes []string
	sheet := &chart.Sheet{Seconds: s.to.Sub(s.from).Seconds()}
	at := map[string]int{}
	for _, series := range all {
		nodes = append(nodes, series.Node)
		for i, f := range series.Fields {
			k, ok := at[f.Name]
			if !ok {
				k = len(sheet.Charts)
				at[f.Name] = k
				sheet.Charts = append(sheet.Charts, chart.Chart{Title: strings.TrimSuffix(f.Name+", "+plotUnit(&f), ", ")})
			}
			sheet.Charts[k].Lines = append(sheet.Charts[k].Lines, lineOf(series, i, from))
		}
		for _, m := range series.Marks {
			if m.Kind != record.MarkGap && m.At >= from {
				sheet.Marks = append(sheet.Marks, chart.Mark{At: float64(m.At-from) / 1000, Name: markName(&m)})
			}
		}
	}
	sheet.Marks = sheet.Marks[max(0, len(sheet.Marks)-marksDrawn):]
	for _, m := range sheet.Marks {
		sheet.Facts = append(sheet.Facts, chart.Fact{Name: fmt.Sprintf("%.0f s", m.At), Text: m.Name})
	}
	sheet.Title = strings.Join(nodes, ", ")
	sheet.Texts = []chart.Text{{S: fmt.Sprintf("from %s to %s", s.from.Local().Format(time.DateTime), s.to.Local().Format(time.DateTime))}}
	return sheet
}

// lineOf breaks the line where nothing was recorded.
func lineOf(s *table.RecSeries, i int, from int64) chart.Line {
	l := chart.Line{Name: s.Node}
	last := int64(0)
	for k, at := range s.At {
		if last != 0 && float64(at-last) > 2.5*float64(s.EveryMS) {
			l.X, l.Y = append(l.X, float64(last-from)/1000), append(l.Y, nothing(1)...)
		}
		l.X, l.Y = append(l.X, float64(at-from)/1000), append(l.Y, s.V[i][k])
		last = at
	}
	return l
}

func plotUnit(f *record.Field) string {
	unit := map[string]string{"B": "bytes"}[f.Unit]
	if unit == "" {
		unit = f.Unit
	}
	if f.Kind == record.Counter && f.Unit != "%" {
		unit = strings.TrimSpace(unit + "/s")
	}
	return unit
}

// markName is short: it stands in a picture.
func markName(m *record.Mark) string {
	if m.Kind != record.MarkKnob {
		return m.Kind
	}
	name, _, _ := strings.Cut(m.Text, " (")
	return name
}
