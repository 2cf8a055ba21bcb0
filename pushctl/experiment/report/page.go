package report

import (
	"fmt"
	"html/template"

	"github.com/pushfleet/pushfleet/internal/units"
	"github.com/pushfleet/pushfleet/pushctl/chart"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

// chance writes a probability.
func chance(p float64) string {
	if p < 0.001 {
		return "<0.001"
	}
	return fmt.Sprintf("%.3f", p)
}

// page asks the report itself; what a file says is escaped.
var page = template.Must(template.New("report").Funcs(template.FuncMap{"chance": chance, "bar": bar, "word": word, "count": units.Count[uint64],
	"sum": drive.Sum, "most": most, "class": func(r verdict.Result) string { return lookOf(r).class }, "effect": func(e *verdict.Effect) string { return look(e).class },
	"seen":   func(all []verdict.Effect) []*verdict.Effect { seen, _ := measured(all); return seen },
	"silent": func(all []verdict.Effect) []string { _, silent := measured(all); return grouped(silent) },
}).Parse(`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>{{.Title}}</title>
<style>
` + string(chart.Style) + `:root{--soft:#f3f5f7;--better:#00795a;--worse:#b3261e;--equal:#4a6fa5;--unsure:#8a6100}
@media(prefers-color-scheme:dark){:root{--soft:#1c2127;--better:#4cc38a;--worse:#ff8a80;--equal:#8fb4e8;--unsure:#e6b450}}
h2{font-size:1.05rem;margin:1.6rem 0 .5rem}
.result{border-left:5px solid;padding:.5rem .9rem;background:var(--soft);margin:.6rem 0}
.result b{text-transform:uppercase;letter-spacing:.04em;margin-right:.5rem}
.better{color:var(--better)}.worse{color:var(--worse)}.equal{color:var(--equal)}.unsure{color:var(--unsure)}.none{color:var(--dim)}
.result span{color:var(--fg)}
.wide{overflow-x:auto}
table{border-collapse:collapse;width:100%;font-variant-numeric:tabular-nums}
th{font-weight:500;color:var(--dim);text-align:right;font-size:.85rem;padding:.2rem .36rem;vertical-align:bottom;white-space:nowrap}
td{text-align:right;padding:.22rem .36rem;border-top:1px solid var(--line);white-space:nowrap}
th:first-child,td:first-child,.left{text-align:left}tr.watch td{color:var(--dim)}
svg.bar{width:150px;height:22px;display:block}
.same{fill:var(--dim);opacity:.16}.zero{stroke:var(--dim);stroke-width:.7}.noise{stroke:var(--dim);stroke-width:1.6;stroke-dasharray:2 2}
line.i{stroke:currentColor;stroke-width:2.4}circle.i{fill:currentColor}
dl{display:grid;grid-template-columns:max-content 1fr;gap:.15rem 1rem;margin:0}dt{color:var(--dim)}dd{margin:0;overflow-wrap:anywhere}
.key i{display:inline-block;width:1.1em;height:.7em;margin:0 .35em 0 .9em}
</style>
<h1>{{.Title}}</h1>
<div class="result {{with .Result}}{{class .}}{{else}}none{{end}}"><b>{{.Heading}}</b><span>{{.Why}}</span></div>
{{range .Ended}}<p>{{.}}</p>{{end}}
{{range $i, $t := .Trials}}{{with .Verdict}}<h2>{{if $t.Name}}{{$t.Name}} <span class="{{class .Result}}">{{.Result}}{{if $.IsBest $i}}, best{{end}}</span>{{else}}Effects{{end}}</h2>
{{if gt (len $.Trials) 1}}<p>{{.Why}}</p>{{end}}
<div class="wide"><table><tr><th></th><th>production</th><th>unchanged</th><th>changed</th><th>change</th><th>95 %</th><th></th><th class="left">verdict</th><th>A/A noise</th><th>detectable</th><th>p-value</th><th>windows</th></tr>
{{range seen .Effects}}<tr{{if .Metric.Watch}} class="watch"{{end}}{{if .Why}} title="{{.Why}}"{{end}}><td>{{.Metric.Title}}</td><td>{{.Metric.Value .Production}}</td><td>{{.Metric.Value .Control}}</td><td>{{.Metric.Value .Treatment}}</td><td><b>{{.Signed .Change}}</b></td><td>{{.Interval}}</td><td>{{bar .}}</td><td class="left {{effect .}}">{{word .}}</td><td>{{if gt .Noise 0.0}}±{{.Size .Noise}}{{else}}–{{end}}</td><td>{{if gt .Detectable 0.0}}{{.Size .Detectable}}{{else}}–{{end}}</td><td>{{chance .P}}</td><td>{{.Windows}}</td></tr>
{{end}}</table></div>
{{range silent .Effects}}<p class="dim">{{.}}</p>{{end}}
{{end}}{{end}}
{{with .Trials}}<p class="dim">"Change" compares the shadow's windows under the two settings, minus any change that production showed at the same time. The other values are as measured. A change of the "detectable" size is found 9 times out of 10.
Grey bands mark negligible changes. Dashed lines mark the noise that these machines show with identical settings.
The p-value is adjusted for testing all metrics together. Verdicts in parentheses do not affect the result.</p>{{end}}
{{with .Trials}}{{with (index . 0).Verdict}}{{with seen .AA}}<h2>A/A: nothing changed{{if (index $.Trials 0).Verdict.AAClean}}, and no difference was found{{end}}</h2>
<div class="wide"><table><tr><th></th><th>half of the windows</th><th>the other half</th><th>difference</th><th>95 %</th><th></th><th class="left">verdict</th><th>windows</th></tr>
{{range .}}<tr{{if .Metric.Watch}} class="watch"{{end}}><td>{{.Metric.Title}}</td><td>{{.Metric.Value .Control}}</td><td>{{.Metric.Value .Treatment}}</td><td>{{.Signed .Change}}</td><td>{{.Interval}}</td><td>{{bar .}}</td><td class="left {{effect .}}">{{word .}}</td><td>{{.Windows}}</td></tr>
{{end}}</table></div>{{end}}{{end}}{{end}}
{{if .Charts}}<h2>Over time</h2>
<p class="dim key">The shadow's windows<i style="background:#0072b2"></i>unchanged<i style="background:#e08a00"></i>changed{{if .Excluded}}<i style="background:var(--worse);opacity:.3"></i>not counted{{end}}</p>
<div class="charts">{{range .Charts}}{{.}}{{end}}</div>{{end}}
{{with .Safety}}<h2>Overhead on production</h2><dl>{{range .}}<dt>{{.Name}}</dt><dd>{{.Text}}</dd>{{end}}</dl>{{end}}
{{with .Drivers}}<h2>Replayed traffic</h2>
<div class="wide"><table><tr><th></th><th class="left">record</th><th>read</th><th>replayed</th><th>dropped</th><th class="left">why</th><th>pending</th></tr>
{{range $d := .}}{{range $kind, $read := .Read}}<tr><td>{{$d.Side}}</td><td class="left">{{$kind}}</td><td>{{count $read}}</td><td>{{count (index $d.Replayed $kind)}}</td>{{with index $d.Dropped $kind}}<td>{{count (sum .)}}</td><td class="left">{{most .}}</td>{{else}}<td>0</td><td></td>{{end}}<td>{{count (index $d.Pending $kind)}}</td></tr>
{{end}}{{end}}</table></div>{{end}}
{{with .Excluded}}<h2>Excluded periods</h2><dl>{{range .}}<dt>{{printf "%.0f to %.0f s" .From .To}}</dt><dd>{{.Why}}</dd>{{end}}</dl>{{end}}
<h2>Settings</h2><dl>{{range .Facts}}<dt>{{.Name}}</dt><dd>{{.Text}}</dd>{{end}}</dl>
</html>
`))
