package chart

import (
	"html/template"
	"io"
)

// page is the HTML report of every command. Charts are drawn dark on white, and inverted in dark mode.
var page = template.Must(template.New("sheet").Parse(`{{define "tables"}}{{range .}}{{if .Rows}}<h2>{{.Title}}</h2>
<div class="wide"><table{{if .Head}} class="figures"{{end}}>{{with .Head}}<tr>{{range .}}<th>{{.}}</th>{{end}}</tr>{{end}}
{{range .Rows}}<tr>{{range .}}<td>{{.}}</td>{{end}}</tr>
{{end}}</table></div>{{range .Notes}}<p class="dim">{{.}}</p>{{end}}
{{end}}{{end}}{{end}}<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>{{.Title}}</title>
<style>
:root{color-scheme:light dark;--bg:#fff;--fg:#1b1f24;--dim:#66707c;--line:#e3e6ea;--bad:#b3261e}
body{margin:2rem auto;max-width:1240px;padding:0 1rem;background:var(--bg);color:var(--fg);font:15px/1.45 system-ui,sans-serif}
h1{font-size:1.35rem;margin:0 0 .5rem}h2{font-size:1.05rem;margin:1.6rem 0 .5rem}
p{margin:.3rem 0}.dim{color:var(--dim)}.bad{color:var(--bad);font-weight:600}
.charts{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(440px,100%),1fr));gap:1rem;margin:1rem 0}
.charts svg{width:100%;height:auto;display:block}
.facts{display:grid;grid-template-columns:repeat(auto-fit,minmax(250px,1fr));column-gap:2rem}
.facts div{display:flex;justify-content:space-between;gap:1rem;border-bottom:1px solid var(--line);padding:.15rem 0}
.facts b{font-variant-numeric:tabular-nums;font-weight:600}
.wide{overflow-x:auto}table{border-collapse:collapse;font-variant-numeric:tabular-nums}
th{font-weight:500;color:var(--dim)}th,td{padding:.2rem .6rem;border-bottom:1px solid var(--line)}
.figures{width:100%;white-space:nowrap}.figures th,.figures td{text-align:right}.figures tr>:first-child{text-align:left}
@media(prefers-color-scheme:dark){:root{--bg:#14171b;--fg:#e6e8eb;--dim:#98a2ad;--line:#2a3038;--bad:#ff8a80}.charts svg{filter:invert(.9) hue-rotate(180deg)}}
</style>
<h1>{{.Title}}</h1>
{{range .Texts}}<p class="{{if .Bad}}bad{{else}}dim{{end}}">{{.S}}</p>
{{end}}{{template "tables" .Results}}<div class="charts">{{range .SVG}}{{.}}{{end}}</div>
<div class="facts">{{range .Facts}}<div><span>{{.Name}}</span><b>{{.Text}}</b></div>{{end}}</div>
{{template "tables" .Details}}</html>
`))

// WriteHTML writes the sheet as one page that needs nothing else.
func (s *Sheet) WriteHTML(w io.Writer) error { return page.Execute(w, s) }
