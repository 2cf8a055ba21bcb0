package stats

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
)

// By is the name of the column that a query sorts by, the largest first; see package column.
type By string

// The columns that have a fast scan.
const (
	ByQueued  By = "queued"
	ByBytes   By = "bytes"
	ByWait    By = "wait"
	ByDrain   By = "drain"
	ByIn      By = "in"
	ByOut     By = "out"
	ByDrops   By = "drops"
	ByRTT     By = "rtt"
	ByLost    By = "lost"
	ByHandled By = "handled"
)

// RowsMax bounds the rows of a query, RowsDefault is the number when none is
// asked for.
const (
	RowsMax     = 1000
	RowsDefault = 20
)

// Query asks for the N worst connections.
type Query struct {
	By     By     // "" is ByQueued
	Window int    // 1, 10 or 100 seconds; anything else is 10
	N      int    // rows, 1…RowsMax; 0 is RowsDefault
	Where  *Where // nil: all
	Node   string // copied to the answer

	// These need a Census.
	Select  pushdapi.Selection
	GroupBy string
}

// ParseQuery reads a query as it comes from the command line or URL; empty by
// is wait, window 0 is 10 and n 0 is RowsDefault.
func ParseQuery(by string, window, n int, where string) (q Query, err error) {
	by = cmp.Or(by, column.Default)
	if !slices.Contains(column.Sortable(), by) {
		return q, fmt.Errorf("cannot sort by %q; choose one of %s", by, strings.Join(column.Sortable(), ", "))
	}
	switch window {
	case 0:
		window = 10
	case 1, 10, 100:
	default:
		return q, fmt.Errorf("a window of %d seconds is not supported; choose 1, 10 or 100", window)
	}
	if n == 0 {
		n = RowsDefault
	}
	if n < 1 || n > RowsMax {
		return q, fmt.Errorf("cannot show %d rows; choose 1 to %d", n, RowsMax)
	}
	q = Query{By: By(by), Window: window, N: n}
	if strings.TrimSpace(where) != "" {
		q.Where, err = ParseWhere(where)
	}
	return q, err
}

// Source is one loop's connections as a query sees them.
type Source struct {
	Cols *Columns
	// The limits of a queue in messages and bytes, for the time until a growing
	// one is full; 0: none.
	QueueMax, QueueBytes int64
	// Age returns how long ago the connection in slot opened, in ms. Rates of a
	// young connection are corrected with it. It is called for candidates, on
	// the querying goroutine. nil: no correction before Fill has told the age.
	Age func(slot uint32) uint32
	// Fill adds what the columns do not know: user and age. It is called for
	// the rows of the answer, and with a filter for every candidate, on the
	// querying goroutine. It may be nil.
	Fill func(h push.Handle, row *pushdapi.ConnRow)
	// Oldest returns the ms clock at which the first message in a queue was offered. It may be nil.
	Oldest func(slot uint32) (at uint32, waits bool)
	// Late are the connections whose clients read late, sorted by slot.
	Late []Late

	selected []uint16 // by slot, the generation that a Census has selected; nil selects all
}
