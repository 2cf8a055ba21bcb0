package conns

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushctl/app"

	tea "charm.land/bubbletea/v2"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// topSource is where the live view gets its figures; tests put a fake here.
type topSource struct {
	top  func(pushdapi.TopQuery) (*table.TopView, error) // view and error: some nodes are silent
	conn func(id string) (*pushdapi.Conn, error)         // id as TopView.ID writes it
	kick func(id string) error
	pane func(pane, topQuery) (*app.View, error)
}

// topLive runs the live view until q or ctx ends it.
func topLive(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, q pushdapi.TopQuery, every time.Duration) error {
	src := topSource{
		top: func(q pushdapi.TopQuery) (*table.TopView, error) {
			a := gatherTop(ctx, nodes, q)
			if len(a.Vals) == 0 {
				return nil, a.Err()
			}
			return table.Merge(a.Vals, q.N), a.Err()
		},
		pane: func(p pane, q topQuery) (*app.View, error) { return paneLook(ctx, o, nodes, p, q) },
		conn: func(id string) (*pushdapi.Conn, error) {
			ref, err := app.ParseConn(id)
			if err != nil {
				return nil, err
			}
			of, err := ref.Among(ctx, nodes)
			if err != nil {
				return nil, err
			}
			a := app.Ask(ctx, of, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.Conn, error) { return c.Conn(ctx, ref.Id) })
			if err := a.Known(); len(a.Vals) == 0 {
				return nil, err
			}
			app.Located(a.Vals[0].Cause.Try, a.Vals[0], len(nodes))
			return a.Vals[0], nil
		},
		kick: func(id string) error {
			ref, err := app.ParseConn(id)
			if err != nil {
				return err
			}
			quiet := *o
			quiet.Env = app.Blank()
			return kickConn(ctx, &quiet, nodes, ref)
		},
	}
	// A first look before the screen is taken: a node that does not run or an
	// expression that it refuses is an ordinary error.
	first, err := src.slowOrBusy(q)
	if first == nil {
		return err
	}
	m := newTopModel(src, q, every, o.Style)
	m.wide = o.Wide()
	m.take(topMsg{view: first, err: err, at: o.Now()})
	if q.GroupBy != "" {
		m.pane = paneGroups
		m.Update(m.ask()())
	}
	out := o.Out
	if a, ok := out.(app.ASCII); ok { // it wants the terminal itself
		out, m.ascii = a.Writer, true
	}
	limit, cancel := app.Within(ctx, o.For)
	defer cancel()
	_, err = tea.NewProgram(m, tea.WithContext(limit), tea.WithOutput(out), tea.WithFPS(30)).Run()
	if errors.Is(err, tea.ErrProgramKilled) || errors.Is(err, tea.ErrInterrupted) {
		return nil
	}
	return err
}

// Messages of the live view.
type (
	tickMsg struct{} // time to look
	topMsg  struct {
		view  *table.TopView
		other *app.View // instead of view, for the other panes
		err   error
		at    time.Time
		gen   int // of the query asked
	}
	connMsg struct {
		id   string
		conn *pushdapi.Conn
		err  error
	}
	kickMsg struct {
		id  string
		err error
	}
)

// topMode is what the keys act on.
type topMode uint8

const (
	modeList topMode = iota
	modeFilter
	modeKick
	modeConn
	modeNode
	modeHelp
)

// topModel is the state of the live view. It knows no socket and no terminal.
type topModel struct {
	src   topSource
	query topQuery
	every time.Duration
	style table.Style

	view   *table.TopView
	pane   pane
	other  *app.View // of a pane other than paneConns
	silent error     // of nodes that did not answer
	since  time.Time
	now    time.Time

	mode       topMode
	paused     bool
	gen        int    // grows with each change of the query: older answers are not shown
	chosen     string // connection under the cursor, "" is the first row
	chosenNode string // the same in paneNodes
	target     string // connection to kick or explain, or node that is open
	edit       string // filter being typed
	refuse     string // why the node did not take the filter
	accepted   string // the last filter that was taken
	note       string // result of the last action
	conn       *pushdapi.Conn
	mins       []int // widths that columns have reached: they do not jump back
	wide       bool
	ascii      bool // the terminal has no other letters
	width      int
	height     int
	asking     bool
	scroll     int // lines of the explanation above the screen
}

func newTopModel(src topSource, q pushdapi.TopQuery, every time.Duration, st table.Style) *topModel {
	return &topModel{src: src, query: topQuery{TopQuery: q}, accepted: q.Where, every: every, style: st, width: 80, height: 24}
}

// Init starts the clock.
func (m *topModel) Init() tea.Cmd { return m.tick() }

func (m *topModel) tick() tea.Cmd {
	return tea.Tick(m.every, func(time.Time) tea.Msg { return tickMsg{} })
}

// ask fetches the table, once at a time unless the query has changed.
func (m *topModel) ask() tea.Cmd {
	m.asking = true
	q, gen, src, shown := m.query, m.gen, m.src, m.pane
	return func() tea.Msg {
		if shown != paneConns {
			v, err := src.pane(shown, q)
			return topMsg{other: v, err: err, at: time.Now(), gen: gen}
		}
		v, err := src.slowOrBusy(q.TopQuery)
		return topMsg{view: v, err: err, at: time.Now(), gen: gen}
	}
}

func (m *topModel) askConn() tea.Cmd {
	id, src := m.target, m.src
	return func() tea.Msg {
		c, err := src.conn(id)
		return connMsg{id, c, err}
	}
}

// changed asks anew after a change of the query.
func (m *topModel) changed() tea.Cmd {
	m.gen++
	m.mins = nil
	return m.ask()
}

// Update acts on a key, an answer or the clock.
func (m *topModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case tickMsg:
		return m, m.onTick()
	case topMsg:
		m.take(msg)
	case connMsg:
		if msg.id == m.target {
			m.takeConn(msg)
		}
	case kickMsg:
		m.note = "kicked " + msg.id
		if msg.err != nil {
			m.note = "kick failed: " + msg.err.Error()
		}
		return m, m.ask()
	case tea.KeyPressMsg:
		return m, m.key(msg)
	case tea.PasteMsg:
		m.paste(msg.Content)
	}
	return m, nil
}

func (m *topModel) onTick() tea.Cmd {
	cmds := []tea.Cmd{m.tick()}
	if !m.paused && !m.asking {
		cmds = append(cmds, m.ask())
	}
	if !m.paused && m.mode == modeConn {
		cmds = append(cmds, m.askConn())
	}
	return tea.Batch(cmds...)
}

// take keeps an answer. What was shown stays while nobody answers.
func (m *topModel) take(msg topMsg) {
	if msg.gen != m.gen {
		return
	}
	m.asking = false
	m.now = msg.at
	if e, ok := errors.AsType[*pushdapi.Error](msg.err); ok && msg.view == nil && (m.pane == paneConns || msg.other == nil && m.query.typed() != m.accepted) && e.Status >= 400 && e.Status < 500 {
		// The filter is not taken: on with the one before.
		m.refuse, m.query = e.Message, m.query.withFilter(m.accepted)
		return
	}
	m.accepted = m.query.typed()
	if msg.err != nil && m.silent == nil {
		m.since = msg.at
	}
	m.silent = msg.err
	if msg.other != nil {
		m.other = msg.other
	}
	if msg.view != nil {
		m.view = msg.view
		m.mins = table.TopGrid(m.view, m.mins).Reached()
	}
}

func (m *topModel) takeConn(msg connMsg) {
	if msg.err != nil {
		m.note = app.Cause(msg.err)
		if app.IsNotFound(msg.err) {
			m.note = msg.id + " has closed: see pushctl closed"
			m.mode = modeList
		}
		return
	}
	m.note, m.conn = "", msg.conn
}

// cursor is the index of the chosen row.
func (m *topModel) cursor() int {
	if m.view == nil || m.pane != paneConns {
		return -1
	}
	i := slices.IndexFunc(m.view.Rows, func(r table.TopRow) bool { return m.view.ID(&r) == m.chosen })
	if i < 0 && len(m.view.Rows) > 0 {
		return 0
	}
	return i
}

// nodes returns the rows of paneNodes in the order of the screen, and the index of the chosen one, or -1.
func (m *topModel) nodes() (all []*pushdapi.Stats, cursor int) {
	if m.other == nil {
		return nil, -1
	}
	for _, row := range m.other.Rows {
		if s, ok := row.(*pushdapi.Stats); ok {
			all = append(all, s)
		}
	}
	if len(all) == 0 {
		return nil, -1
	}
	return all, max(0, slices.IndexFunc(all, func(s *pushdapi.Stats) bool { return s.Node == m.chosenNode }))
}
