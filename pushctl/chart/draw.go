package chart

import (
	"fmt"
	"html/template"
	"image/color"
	"io"
	"math"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"golang.org/x/image/font"
	"gonum.org/v1/plot"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgimg"
	"gonum.org/v1/plot/vg/vgsvg"
)

// Size of a chart, and what of it lies around the values, in points.
const (
	width, height = 400, 168
	left, right   = 46, 8
	above, below  = 32, 18
)

// The colours of lines can be told apart by colour-blind readers (Okabe and Ito).
var colours = [...]color.Color{color.RGBA{0, 0x72, 0xb2, 255}, color.RGBA{0xe6, 0x9f, 0, 255}, color.RGBA{0, 0x9e, 0x73, 255}, color.RGBA{0xcc, 0x79, 0xa7, 255}}

// Colours of what is not a line.
var (
	black = color.Gray{20}
	dim   = color.Gray{100}
	faint = color.Gray{225}
	red   = color.RGBA{0xb3, 0x26, 0x1e, 255}
)

// pointsMax is how many points of a line are drawn at most.
const pointsMax = 2000

// drawing is one chart on its way to a canvas, which is that of the values.
type drawing struct {
	draw.Canvas
	*Sheet
	*Chart
	low, high float64
}

func (d *drawing) x(seconds float64) vg.Length {
	return d.X(min(max(seconds/max(d.Seconds, 1), 0), 1))
}

func (d *drawing) y(v float64) vg.Length {
	share := (v - d.low) / (d.high - d.low)
	if d.Log {
		share = math.Log(v/d.low) / math.Log(d.high/d.low)
	}
	return d.Y(min(max(share, 0), 1))
}

// write writes text of a size in points.
func (d *drawing) write(x, y vg.Length, s string, size float64, c color.Color, align text.XAlignment) {
	style := styled(size, font.WeightNormal, c)
	style.XAlign = align
	d.FillText(style, vg.Point{X: x, Y: y}, s)
}

func styled(size float64, weight font.Weight, c color.Color) text.Style {
	f := plot.DefaultFont
	f.Variant, f.Size, f.Weight = "Sans", vg.Points(size), weight
	return text.Style{Color: c, Font: f, Handler: plot.DefaultTextHandler}
}

func stroke(c color.Color, points float64, dashes ...vg.Length) draw.LineStyle {
	return draw.LineStyle{Color: c, Width: vg.Points(points), Dashes: dashes}
}

// draw draws a chart onto a canvas.
func (s *Sheet) draw(c *Chart, on draw.Canvas) {
	d := &drawing{Canvas: draw.Crop(on, left, -right, below, -above), Sheet: s, Chart: c}
	var ticks []float64
	d.low, d.high, ticks = c.axis()
	for _, a := range s.Areas {
		from, to := d.x(a.From), d.x(a.To)
		d.FillPolygon(a.Colour, []vg.Point{{X: from, Y: d.Min.Y}, {X: to, Y: d.Min.Y}, {X: to, Y: d.Max.Y}, {X: from, Y: d.Max.Y}})
	}
	value := c.Value
	if value == nil {
		value = number
	}
	for _, v := range ticks {
		d.StrokeLine2(stroke(faint, 0.7), d.Min.X, d.y(v), d.Max.X, d.y(v))
		d.write(d.Min.X-5, d.y(v)-3, value(v), 8.5, dim, text.XRight)
	}
	for _, v := range s.seconds() {
		label := quantity.FormatDuration(time.Duration(v) * time.Second)
		if s.XUnit != "" {
			label = number(v) + s.XUnit
		}
		d.write(d.x(v), on.Min.Y+5, label, 8.5, dim, text.XCenter)
	}
	d.marks()
	d.FillText(styled(10, font.WeightBold, black), vg.Point{X: d.Min.X, Y: d.Max.Y + 19}, c.Title)
	at := d.Min.X
	for i, l := range c.Lines {
		if l.Colour == nil {
			l.Colour = colours[i%len(colours)]
		}
		d.line(&l)
		if l.Name == "" || len(c.Lines) == 1 {
			continue
		}
		d.StrokeLine2(stroke(l.Colour, 2), at, d.Max.Y+10, at+12, d.Max.Y+10)
		d.write(at+16, d.Max.Y+7, l.Name, 8.5, dim, text.XLeft)
		at += 28 + styled(8.5, font.WeightNormal, dim).Width(l.Name)
	}
}

// line draws the unbroken pieces of a line; a lone point becomes a dot.
func (d *drawing) line(l *Line) {
	style := stroke(l.Colour, l.Width)
	if l.Width == 0 {
		style.Width = 1.2
	}
	var piece []vg.Point
	flush := func() {
		if len(piece) == 1 {
			piece = append(piece, vg.Point{X: piece[0].X + style.Width, Y: piece[0].Y})
		}
		d.StrokeLines(style, piece)
		piece = nil
	}
	n := min(len(l.X), len(l.Y))
	for i := 0; i < n; i += 1 + n/pointsMax {
		if math.IsNaN(l.Y[i]) {
			flush()
			continue
		}
		piece = append(piece, vg.Point{X: d.x(l.X[i]), Y: d.y(l.Y[i])})
		if l.Dots {
			d.DrawGlyphNoClip(draw.GlyphStyle{Color: l.Colour, Radius: 2, Shape: draw.CircleGlyph{}}, piece[len(piece)-1])
		}
	}
	flush()
}

// markRows is how many names of marks stand below one another before the first
// row is used again: those that are close do not cover each other.
const markRows = 5

func (d *drawing) marks() {
	for i, m := range d.Marks {
		x, align := d.x(m.At), text.XLeft
		d.StrokeLine2(stroke(dim, 0.7, 3, 3), x, d.Min.Y, x, d.Max.Y)
		if x += 3; x > d.Center().X { // to the side that has room
			x, align = x-6, text.XRight
		}
		d.write(x, d.Max.Y-vg.Length(8*(1+i%markRows)), m.Name, 7, dim, align)
	}
}

// SVG is each chart as a picture of its own within a page.
func (s *Sheet) SVG() (out []template.HTML) {
	for i := range s.Charts {
		canvas := vgsvg.New(width, height)
		s.draw(&s.Charts[i], draw.New(canvas))
		var b strings.Builder
		_, _ = canvas.WriteTo(&b) // a builder takes all
		_, body, _ := strings.Cut(b.String(), "<svg")
		_, body, _ = strings.Cut(body, ">") // the page says how large it is, and needs no names of elsewhere
		label := s.Charts[i].Title
		if s.XUnit == "" {
			label += " over time"
		}
		out = append(out, template.HTML(fmt.Sprintf(`<svg viewBox="0 0 %d %d" role="img" aria-label="%s">`,
			width, height, template.HTMLEscapeString(label))+body))
	}
	return out
}

// WritePNG draws the charts in two columns.
func (s *Sheet) WritePNG(w io.Writer) error {
	if len(s.Charts) == 0 {
		return fmt.Errorf("no samples to draw")
	}
	const cols, heading = 2, 42
	tiles := draw.Tiles{Cols: cols, Rows: (len(s.Charts) + cols - 1) / cols, PadX: 12, PadY: 8, PadTop: heading, PadBottom: 4, PadLeft: 6, PadRight: 6}
	img := vgimg.NewWith(vgimg.UseWH(cols*(width+12), vg.Length(tiles.Rows)*(height+8)+heading), vgimg.UseDPI(110), vgimg.UseBackgroundColor(color.White))
	dc := draw.New(img)
	dc.FillText(styled(13, font.WeightBold, black), vg.Point{X: 12, Y: dc.Max.Y - 20}, s.Title)
	said, colour := s.first(), color.Color(dim)
	if said.Bad {
		colour = red
	}
	dc.FillText(styled(9, font.WeightNormal, colour), vg.Point{X: 12, Y: dc.Max.Y - 35}, said.S)
	for i := range s.Charts {
		s.draw(&s.Charts[i], tiles.At(dc, i%cols, i/cols))
	}
	_, err := vgimg.PngCanvas{Canvas: img}.WriteTo(w)
	return err
}

// first is the text that a picture has room for.
func (s *Sheet) first() (t Text) {
	for i, now := range s.Texts {
		if i == 0 || now.Bad && !t.Bad {
			t = now
		}
	}
	return t
}
