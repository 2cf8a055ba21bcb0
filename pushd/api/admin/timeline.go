package admin

import (
	"net/http"
	"net/url"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

func (a *API) timeline(_ *http.Request, q url.Values) (any, error) {
	maxAge, err := timeline.ParseMaxAge(q.Get("max_age"))
	if err != nil {
		return nil, badQuery("%s", err)
	}
	return a.c.Timeline.History(maxAge), nil
}
