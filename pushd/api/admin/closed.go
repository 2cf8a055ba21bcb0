package admin

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// ClosedMax limits the rows of GET /v1/closed. ClosedDefault is the number of rows if the request gives none.
const (
	ClosedMax     = 10_000
	ClosedDefault = 100
)

// closedQuery holds the parameters that the list and the feed share.
type closedQuery struct {
	selection pushdapi.Selection
	reason    push.CloseReason // CloseNone for any
	n         int
}

func parseClosedQuery(q url.Values, rowsMax int) (c closedQuery, err error) {
	c.n, err = number(q, "n", rowsMax)
	if err != nil {
		return c, err
	}
	c.n = cmp.Or(c.n, ClosedDefault)
	if word := q.Get("reason"); word != "" {
		c.reason, err = push.ParseCloseReason(word)
		if err != nil || c.reason == push.CloseNone {
			return c, badQuery("reason %q does not exist; choose one of %s", word, list(push.CloseReasonNames()))
		}
	}
	c.selection, err = pushdapi.ParseSelection(q.Get)
	if err != nil {
		return c, badQuery("%s", err)
	}
	return c, nil
}

func (a *API) closed(_ *http.Request, q url.Values) (any, error) {
	c, err := parseClosedQuery(q, ClosedMax)
	if err != nil {
		return nil, err
	}
	return a.c.Closed.Select(c.selection, c.reason, c.n), nil
}

// closedFeed keeps no state for its readers, so a slow reader costs the node nothing.
func (a *API) closedFeed(_ *http.Request, q url.Values) (any, error) {
	c, err := parseClosedQuery(q, pushdapi.FeedRowsMax)
	if err != nil {
		return nil, err
	}
	epoch, after := a.c.Epoch, a.c.Closed.Totals()
	if cursor := q.Get("cursor"); cursor != "" {
		epoch, after, err = parseCursor(cursor)
		if err != nil {
			return nil, err
		}
	}
	if epoch != a.c.Epoch {
		after = stats.ClosedTotals{}
	}
	feed, position := a.c.Closed.Since(after, pushdapi.FeedQuery{Select: c.selection, Reason: q.Get("reason"), User: q.Get("user"), N: c.n})
	feed.Cursor, feed.Restarted = formatCursor(a.c.Epoch, position), epoch != a.c.Epoch
	return feed, nil
}

// formatCursor writes EPOCH~REASON.TOTAL~…. It names the reasons, because their numbers can change in an upgrade.
func formatCursor(epoch string, position stats.ClosedTotals) string {
	var totals []string
	for reason, total := range position {
		if total > 0 {
			totals = append(totals, push.CloseReason(reason).String()+"."+strconv.FormatUint(total, 10))
		}
	}
	return epoch + "~" + strings.Join(totals, "~")
}

func parseCursor(text string) (epoch string, position stats.ClosedTotals, err error) {
	invalid := badQuery("cursor=%.40q: expected the cursor of the previous response; omit it to begin now", text)
	epoch, totals, ok := strings.Cut(text, "~")
	if !ok {
		return "", position, invalid
	}
	for part := range strings.FieldsFuncSeq(totals, func(r rune) bool { return r == '~' }) {
		name, digits, _ := strings.Cut(part, ".")
		total, err := strconv.ParseUint(digits, 10, 64)
		if err != nil {
			return "", position, invalid
		}
		reason, err := push.ParseCloseReason(name)
		if err == nil { // otherwise, a reason of another release
			position[reason] = total
		}
	}
	return epoch, position, nil
}
