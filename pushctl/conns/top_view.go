package conns

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/pushctl/app"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// room is the number of rows that fit between title, heading and the two
// lines at the bottom.
func (m *topModel) room() int { return max(1, m.height-4) }

// View draws the screen, beside that of the shell.
func (m *topModel) View() tea.View {
	screen := m.screen()
	if m.ascii {
		screen = app.ToASCII(screen)
	}
	v := tea.NewView(screen)
	v.AltScreen = true
	return v
}

func (m *topModel) screen() string {
	lines := m.pageLines()
	body := max(1, m.height-2)
	if lines == nil {
		lines = m.listLines()
	} else {
		m.scroll = min(m.scroll, max(0, len(lines)-body))
		lines = lines[m.scroll:]
	}
	if len(lines) > body {
		lines = lines[:body]
	}
	for i, l := range lines {
		lines[i] = ansi.Truncate(l, m.width, "…")
	}
	for len(lines) < body {
		lines = append(lines, "")
	}
	return strings.Join(append(lines, m.status(), m.keys()), "\n")
}

func (m *topModel) listLines() []string {
	if nodes, cur := m.nodes(); cur >= 0 {
		lines := table.TopNodes(nodes, m.wide, m.style)
		return append(lines[:1:1], m.withCursor(lines[1:], cur)...)
	}
	if m.other != nil {
		return m.other.Lines()
	}
	if m.view == nil || m.pane != paneConns {
		return []string{"loading …"}
	}
	lines := []string{m.style.Apply(table.Strong, table.TopTitle(m.view))}
	g := table.TopGrid(m.view, m.mins)
	width := max(40, m.width)
	if m.wide {
		width = 0
	}
	rows := g.Lines(width, m.style)
	cur := m.cursor()
	if cur < 0 {
		return append(lines, rows[0], table.NoRows(m.view))
	}
	return append(lines, m.withCursor(rows, cur)...)
}

// withCursor marks a row of a table, whose first line is the heading, and scrolls so that the row is in sight.
func (m *topModel) withCursor(rows []string, cur int) []string {
	// The row under the cursor loses its own colours. Reverse video is no colour: it must be seen in any case.
	chosen := table.Pad(ansi.Strip(rows[cur+1]), ansi.StringWidth(rows[0]), false)
	rows[cur+1] = table.Style{Color: true}.Apply(table.Chosen, chosen)
	first := max(0, cur-m.room()+1)
	last := min(len(rows), 1+first+m.room())
	return append([]string{rows[0]}, rows[1+first:last]...)
}

// pageLines returns the connection, the node or the help that is open, or nil.
func (m *topModel) pageLines() []string {
	switch m.mode {
	case modeConn:
		return m.connLines()
	case modeNode:
		return m.nodeLines()
	case modeHelp:
		return strings.Split(topHelp, "\n")
	}
	return nil
}

const topHelp = `v, tab     next view: connections, nodes, groups, closes
↑ ↓        move the cursor; also page up, page down, home and end
enter      open the connection or node under the cursor
/TEXT      search the view for a user, connection ID, node, group or reason
/EXPR      filter connections and groups, as in /queued > 100 and wait > 5s
s          sort by the next column
t          show rates over 1, 10 or 100 s
k          close the connection under the cursor, after a question
p, space   pause
q, esc     go back, or quit

WAIT       the age at which the client gets its messages
DRAIN      the time until the queue is empty

Only connections with a queue or with recent messages are listed.
To find an idle user, run pushctl user USER.`

func (m *topModel) nodeLines() []string {
	nodes, _ := m.nodes()
	i := slices.IndexFunc(nodes, func(s *pushdapi.Stats) bool { return s.Node == m.target })
	if i < 0 {
		return []string{table.Safe(m.target) + " does not respond"}
	}
	lines := table.Stats(nodes[i], m.wide, m.style)
	for _, advice := range table.Advice(nodes[i], nil) {
		lines = append(lines, table.Next(advice)...)
	}
	return lines
}

func (m *topModel) connLines() []string {
	if m.conn == nil {
		return []string{"loading " + m.target + " …"}
	}
	return table.Conn(m.conn, false, m.style)
}

// status is the line above the keys: what is wrong, or what was just done.
func (m *topModel) status() string {
	cut := func(mark table.Mark, s string) string { return m.style.Apply(mark, table.Cut(table.Safe(s), m.width)) }
	switch {
	case m.mode == modeKick:
		return cut(table.Strong, fmt.Sprintf("kick %s%s? y/n", m.target, m.ofUser(m.target)))
	case m.mode == modeFilter:
		return "filter: " + table.Cut(table.Safe(m.edit), max(1, m.width-10)) + "▏"
	case m.refuse != "":
		return cut(table.Bad, "invalid filter: "+m.refuse)
	case m.silent != nil:
		return cut(table.Bad, m.silence())
	case m.note != "":
		return cut(table.Strong, m.note)
	case m.view != nil && len(m.view.Links) > 0 && !m.paused:
		return cut(table.Warn, m.view.Links[0])
	case m.paused:
		return cut(table.Warn, "paused: showing data from "+table.Clock(m.view.At))
	case m.query.search != "":
		return cut(table.Faint, "search "+m.query.search)
	case m.query.Where != "" && m.filters():
		return cut(table.Faint, "where "+m.query.Where)
	case m.query.Where != "":
		return cut(table.Faint, "the filter applies only to connections and groups")
	case m.pane == paneConns && m.view != nil && m.view.Busiest:
		return cut(table.Faint, "no connection is slow; these are the busiest")
	}
	return ""
}

func (m *topModel) ofUser(id string) string {
	if m.view != nil {
		for _, r := range m.view.Rows {
			if m.view.ID(&r) == id && r.User != "" {
				return " of " + r.User
			}
		}
	}
	return ""
}

// silence names who does not answer, since when, and that it goes on.
func (m *topModel) silence() string {
	who := m.silent.Error()
	if s, ok := errors.AsType[*app.SilentError](m.silent); ok && len(s.Silent) > 0 {
		who = s.Silent[0].String()
		if n := len(s.Silent); n > 1 {
			who = fmt.Sprintf("%d nodes not responding, %s", n, who)
		}
	} else if e, ok := errors.AsType[*pushdapi.Error](m.silent); ok {
		who = e.Message
	}
	return fmt.Sprintf("%s, for %s; retrying", who, units.Seconds(max(0, m.now.Sub(m.since).Round(1e9).Seconds())))
}

// keys is the last line.
func (m *topModel) keys() string {
	var text string
	switch m.mode {
	case modeFilter:
		text = "enter apply · esc cancel · ctrl-u clear   a name, or queued > 100 and wait > 5s"
	case modeKick:
		text = "y close the connection with code 4001 · any other key cancels"
	case modeConn:
		text = "esc back · ↑↓ scroll · k kick · p pause"
	case modeNode, modeHelp:
		text = "esc back · ↑↓ scroll · p pause"
	default:
		text = "v view · s sort · / search · ↑↓ enter · k kick · p pause · ? help · q quit"
		if m.pane != paneConns {
			text = "v view (connections, nodes, groups, closes) · / search · ? help · q quit"
		}
	}
	return m.style.Apply(table.Faint, table.Cut(text, m.width))
}
