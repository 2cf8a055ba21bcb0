package table

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Domains lists a fleet's names, and below them the reasons of failed orders. It shortens them only for a terminal.
func Domains(all []keeperapi.DomainStatus, wide bool, st Style) []string {
	if len(all) == 0 {
		return []string{"the fleet has no domain: add one with pushctl domain add NAME"}
	}
	g := &Grid{Columns: []Column{{Head: "NAME", Key: true}, {Head: "STATE"}, {Head: "EXPIRES"}, {Head: "NEXT ORDER"}, {Head: "ISSUER", Flex: true}}}
	var failures []string
	for _, d := range all {
		state, issuer := Text{S: "ok"}, Safe(d.Directory)
		switch {
		case d.Directory == "":
			state, issuer = Text{S: "not renewed"}, "-"
		case d.Busy:
			state = Text{S: "ordering"}
		case d.Error != "":
			state = Text{S: "failing", Mark: Bad}
			failures = append(failures, Safe(d.Name+": "+d.Error))
		}
		g.Rows = append(g.Rows, []Text{{S: Safe(d.Name)}, state, {S: DomainTime(d.Expires)}, {S: DomainTime(d.Next)}, {S: issuer}})
	}
	return append(g.Lines(st.Columns(wide || st.Width == 0), st), failures...)
}

// DomainTime has minutes, because a certificate may last only a day.
func DomainTime(t keeperapi.Time) string {
	if t == 0 {
		return "-"
	}
	return t.Go().Local().Format("2006-01-02 15:04")
}

// DomainChanges shows what an edit of the domains keeps, adds and removes.
func DomainChanges(a *keeperapi.DomainsAnswer) (lines []string) {
	width := 0
	for _, d := range a.Domains {
		width = max(width, len(d.Name))
	}
	for _, d := range a.Domains {
		sign, effect := " ", "kept"
		switch d.Change {
		case keeperapi.DomainAdded:
			sign, effect = "+", "from "+d.Directory
		case keeperapi.DomainChanged:
			sign, effect = "~", "now from "+d.Directory
		case keeperapi.DomainRemoved:
			sign, effect = "-", "its certificate is deleted; open connections stay"
			if len(a.SettingsRemoved) > 0 {
				effect = "its certificate is deleted; port 443 and its connections close"
			}
		case keeperapi.DomainAbsent:
			effect = "already removed"
		}
		lines = append(lines, Safe(fmt.Sprintf("%s %-*s  %s", sign, width, d.Name, effect)))
	}
	for _, line := range a.SettingsRemoved {
		lines = append(lines, "- settings: "+Safe(line))
	}
	for _, line := range a.SettingsAdded {
		lines = append(lines, "+ settings: "+Safe(line))
	}
	return lines
}
