package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	// ReportMax limits the bytes of a report, including the token that vouches for it.
	ReportMax = TokenMax + 1<<10

	reportIDMax = 64
	waitedMax   = 24 * time.Hour
)

// ParseReport reads a client's report, and the token that comes with it, if any. It ignores unknown fields.
func ParseReport(text []byte) (_ pushdapi.Report, token string, _ error) {
	var r struct {
		Stage, Reason, Client, ID, Token, Sample string
		WaitedMS                                 int64 `json:"waited_ms"`
	}
	switch {
	case len(text) > ReportMax || json.Unmarshal(text, &r) != nil:
		return pushdapi.Report{}, "", fmt.Errorf("a report must be one JSON object of at most %d bytes, with a whole number in waited_ms", ReportMax)
	case r.Stage == pushdapi.StageOpen:
	case !slices.Contains(pushdapi.ReportStages(), r.Stage):
		return pushdapi.Report{}, "", errors.New("the stage must be one of " + strings.Join(append(pushdapi.ReportStages(), pushdapi.StageOpen), ", "))
	case !slices.Contains(pushdapi.ReportReasons(), r.Reason):
		return pushdapi.Report{}, "", errors.New("the reason must be one of " + strings.Join(pushdapi.ReportReasons(), ", "))
	}
	return pushdapi.Report{Stage: r.Stage, Reason: r.Reason, WaitedMS: min(max(0, r.WaitedMS), waitedMax.Milliseconds()),
		Client: strings.Clone(clientOfAgent(r.Client)), ID: r.ID[:min(len(r.ID), reportIDMax)], Sample: r.Sample}, r.Token, nil
}

// isReport reports whether a request is POST with ?report=1 on a path of clients.
func isReport(h *requestHead) bool {
	if h.method != http.MethodPost || h.path != Path && h.path != PathDispatch {
		return false
	}
	query, _ := url.ParseQuery(h.query) // returns the valid parameters in any case
	return query.Get("report") == "1"
}

// readReport returns nil while the body is incomplete. It leaves out a body that is too long or has no stated length.
func readReport(h *requestHead, body []byte) *Request {
	r := &Request{Host: h.host, Origin: h.fields.get("Origin"), IsReport: true, cookies: slices.Collect(h.fields.all("Cookie")),
		sameOrigin: h.fields.get("Sec-Fetch-Site") == "same-origin"}
	if h.length < 0 || h.length > ReportMax {
		return r
	}
	if int64(len(body)) < h.length {
		return nil
	}
	r.Report = slices.Clone(body[:h.length])
	return r
}
