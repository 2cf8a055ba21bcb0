package settings

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/man"
)

const (
	helpColumn = 24 // where the descriptions begin
	helpWidth  = 80
)

// Help prints the usage with the defaults as they are on this machine.
func (p *Program[C]) Help(w io.Writer, getenv func(string) string) {
	fmt.Fprint(w, p.Head)
	def := p.Default(getenv)
	group := ""
	for _, k := range p.Keys {
		if p.Shown != nil && !p.Shown(&k) {
			continue
		}
		if k.Group != group {
			group = k.Group
			fmt.Fprintf(w, "\n%s\n", group)
		}
		help := k.Describe()
		if d := k.Value.get(&def); d != "" && d != "false" && d != "0" {
			help += " [" + d + "]"
		}
		helpLine(w, strings.TrimRight("  "+dashes(k.Flag)+" "+k.Arg, " "), help)
	}
	fmt.Fprint(w, p.Tail)
}

// dashes writes a flag the way people do; both forms are read.
func dashes(flag string) string {
	if len(flag) == 1 {
		return "-" + flag
	}
	return "--" + flag
}

func helpLine(w io.Writer, left, help string) {
	if len(left) > helpColumn-2 {
		fmt.Fprintln(w, left)
		left = ""
	}
	for _, line := range wrap(help, helpWidth-helpColumn) {
		fmt.Fprintf(w, "%-*s%s\n", helpColumn, left, line)
		left = ""
	}
}

// wrap breaks a text at blanks; a word longer than width stays whole.
func wrap(s string, width int) []string {
	var lines []string
	line := ""
	for _, word := range strings.Fields(s) {
		if line != "" && len(line)+1+len(word) > width {
			lines = append(lines, line)
			line = ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}

// Sample writes a file with every key at its default, commented out, so that
// what is said in the file is what differs; env makes it the file of a unit's
// environment.
func (p *Program[C]) Sample(w io.Writer, getenv func(string) string, env bool) {
	fmt.Fprintf(w, "# %s\n#\n", p.about())
	if env {
		fmt.Fprintf(w, "# Environment for the systemd units. Variables override %s; lists use\n# commas. Put comments on their own lines. Every variable is shown with its default.\n", p.File)
	} else {
		fmt.Fprintf(w, "# Every key is shown with its default. Remove the # before a key to change\n"+
			"# it, and check the result with: %s check-config\n"+
			"# Flags and variables (%s_…) override this file.\n", p.Name, strings.ToUpper(p.Name))
	}
	def, group := p.Default(getenv), ""
	for i := range p.Keys {
		k := &p.Keys[i]
		if k.FlagOnly {
			continue
		}
		if k.Group != group {
			group = k.Group
			fmt.Fprintf(w, "\n# --- %s ---\n", group)
		}
		fmt.Fprintf(w, "\n# %s\n", strings.Join(wrap(k.Describe(), helpWidth-2), "\n# "))
		if text := cmp.Or(k.Sample, k.Value.get(&def)); env {
			fmt.Fprintf(w, "#%s=%s\n", p.Env(k), strings.Join(k.Value.split(text), ","))
		} else {
			fmt.Fprintf(w, "#%s = %s\n", k.Name, k.Value.toml(text))
		}
	}
	if p.Pairs != nil && !env {
		fmt.Fprintf(w, "\n# --- Start values of %s ---\n\n#%s.NAME = \"VALUE\"\n", p.Pairs.Table, p.Pairs.Table)
	}
}

// about is the first line of the help: what the program is.
func (p *Program[C]) about() string {
	line, _, _ := strings.Cut(p.Head, "\n")
	return line
}

// toml writes a text as the file has it.
func (v *Value[C]) toml(text string) string {
	if v.isList() {
		items := v.split(text)
		for i := range items {
			items[i] = strconv.Quote(items[i])
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	if _, err := strconv.Atoi(text); err == nil || v.toggle {
		return text
	}
	return strconv.Quote(text)
}

// manSection is that of daemons.
const manSection = 8

// Man writes the manual page of the program, from its help and its keys.
func (p *Program[C]) Man(w io.Writer, getenv func(string) string, version string) {
	_, what, _ := strings.Cut(p.about(), ": ")
	page := man.NewPage(w, p.Name, manSection, version, what)
	page.Section("Synopsis")
	_, usage, _ := strings.Cut(p.Head, "\n\n")
	page.Verbatim(strings.Split(strings.TrimRight(strings.Replace(usage, "usage: ", "       ", 1), "\n"), "\n"))
	page.Section("Options")
	def := p.Default(getenv)
	group := ""
	for i := range p.Keys {
		k := &p.Keys[i]
		if k.Group != group {
			group = k.Group
			page.Sub(group)
		}
		page.Item(dashes(k.Flag), k.Arg, p.manItem(k, k.Value.get(&def)))
	}
	page.Section("Notes")
	page.Text(p.Tail)
	page.Section("Exit status")
	page.Item("0", "", "a clean shutdown")
	page.Item("1", "", "a failure; see the log")
	page.Item("2", "", "the configuration or the command line is invalid, and nothing was started")
	page.Section("Files")
	page.Item(p.File, "", "configuration")
	page.Section("See also")
	page.Text("pushd(8), keeper(8), pushctl(1)")
}

// manItem explains a key with its names elsewhere and its default.
func (p *Program[C]) manItem(k *Key[C], def string) string {
	text := k.Describe() + "."
	if !k.FlagOnly {
		text += fmt.Sprintf("\nKey %s, variable %s", k.Name, p.Env(k))
		switch {
		case k.Sample != "":
			text += "; the default depends on the machine"
		case def != "" && def != "false":
			text += "; default " + def
		}
		text += "."
	}
	return text
}
