package conns

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	tea "charm.land/bubbletea/v2"

	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
)

// key acts on one key in the mode that the view is in.
func (m *topModel) key(k tea.KeyPressMsg) tea.Cmd {
	if k.String() == "ctrl+c" {
		return tea.Quit
	}
	switch m.mode {
	case modeFilter:
		return m.filterKey(k)
	case modeKick:
		return m.kickKey(k)
	case modeConn, modeNode, modeHelp:
		return m.pageKey(k)
	}
	return m.listKey(k)
}

func (m *topModel) listKey(k tea.KeyPressMsg) tea.Cmd {
	typed := m.query.typed()
	if m.refuse != "" {
		typed = m.edit // to be mended
	}
	m.note, m.refuse = "", ""
	switch k.String() {
	case "q", "esc":
		return tea.Quit
	case "s":
		m.query.By = after(column.Sortable(), m.query.By)
		m.chosen = ""
		return m.changed()
	case "v", "tab":
		m.pane = (m.pane + 1) % paneCount
		m.other = nil
		return m.changed()
	case "t":
		m.query.Window = after([]int{1, 10, 100}, m.query.Window)
		return m.changed()
	case "/":
		m.mode, m.edit = modeFilter, typed
	case "?":
		m.mode, m.scroll = modeHelp, 0
	case "p", "space":
		if m.paused = !m.paused; !m.paused {
			return m.ask()
		}
	case "up", "down", "pgup", "pgdown", "home", "end":
		m.move(k.String())
	case "enter":
		if nodes, i := m.nodes(); i >= 0 {
			m.mode, m.target, m.scroll = modeNode, nodes[i].Node, 0
		}
		if i := m.cursor(); i >= 0 {
			m.mode, m.target, m.conn, m.scroll = modeConn, m.view.ID(&m.view.Rows[i]), nil, 0
			return m.askConn()
		}
	case "k":
		if i := m.cursor(); i >= 0 {
			m.mode, m.target = modeKick, m.view.ID(&m.view.Rows[i])
		}
	}
	return nil
}

// filters reports whether the expression applies to the current pane.
func (m *topModel) filters() bool { return m.pane == paneConns || m.pane == paneGroups }

// after returns the value behind v, the first one behind the last.
func after[T comparable](of []T, v T) T { return of[(slices.Index(of, v)+1)%len(of)] }

func (m *topModel) move(key string) {
	if nodes, i := m.nodes(); i >= 0 {
		m.chosenNode = nodes[m.moved(key, i, len(nodes)-1)].Node
	}
	if i := m.cursor(); i >= 0 {
		m.chosen = m.view.ID(&m.view.Rows[m.moved(key, i, len(m.view.Rows)-1)])
	}
}

// moved returns the row to which a key moves the cursor from row i.
func (m *topModel) moved(key string, i, last int) int {
	switch key {
	case "up":
		i--
	case "down":
		i++
	case "pgup":
		i -= m.room()
	case "pgdown":
		i += m.room()
	case "home":
		i = 0
	case "end":
		i = last
	}
	return max(0, min(last, i))
}

func (m *topModel) filterKey(k tea.KeyPressMsg) tea.Cmd {
	switch k.String() {
	case "esc":
		m.mode = modeList
	case "enter":
		m.mode, m.accepted, m.query = modeList, m.query.typed(), m.query.withFilter(m.edit)
		return m.changed()
	case "backspace":
		_, n := utf8.DecodeLastRuneInString(m.edit)
		m.edit = m.edit[:len(m.edit)-n]
	case "ctrl+u":
		m.edit = ""
	default:
		m.paste(k.Text)
	}
	return nil
}

// paste adds to the filter being typed, in one line.
func (m *topModel) paste(text string) {
	if m.mode == modeFilter {
		m.edit += strings.Map(func(r rune) rune {
			if unicode.IsControl(r) {
				return ' '
			}
			return r
		}, text)
	}
}

func (m *topModel) kickKey(k tea.KeyPressMsg) tea.Cmd {
	m.mode = modeList
	if k.String() != "y" {
		return nil
	}
	id, src := m.target, m.src
	return func() tea.Msg { return kickMsg{id, src.kick(id)} }
}

// pageKey acts on a key while a connection, a node or the help is open.
func (m *topModel) pageKey(k tea.KeyPressMsg) tea.Cmd {
	switch k.String() {
	case "q", "esc", "enter", "left", "backspace", "?":
		m.mode, m.note = modeList, ""
	case "k":
		if m.mode == modeConn {
			m.mode = modeKick
		}
	case "p", "space":
		m.paused = !m.paused
	case "up":
		m.scroll = max(0, m.scroll-1)
	case "down":
		m.scroll++
	}
	return nil
}
