package wire

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Bounds of a request. They are part of the protocol, hence no knobs.
const (
	NamesMax          = 64            // users, and groups, of one request
	SubscriptionsMax  = 1024          // values of ?subscribe=
	GroupPositionsMax = 1024          // values of ?gpos=
	LastMax           = 64 + ProofMax // bytes of the position asked for
	TokenMax          = 8192          // bytes of a token
	PollMin           = time.Second
	PollMax           = 300 * time.Second
)

// readQuery reads the parameters. Of several positions the newest counts; of any other
// parameter that is repeated and is not a list, the first. Unknown parameters are ignored.
func readQuery(r *Request, raw string) *HTTPError {
	q, e := parseQuery(raw)
	if e != nil {
		return e
	}
	if r.Users, e = names(q, "user", push.UserIDMax); e != nil {
		return e
	}
	if r.Groups, e = names(q, "group", push.GroupIDMax); e != nil {
		return e
	}
	if e := readGroups(r, q); e != nil {
		return e
	}
	if e := readResume(r, q); e != nil {
		return e
	}
	r.Token, r.Tee = q.Get("token"), q.Get("tee") == "1"
	r.TextPing = q.Get("ping") == "text" && r.Proto != push.ProtoStream
	// A client that reconnects appends its position to its first URL, as lastEventId if it is a
	// polyfill of EventSource. So the later parameter wins where positions cannot be compared.
	for _, pos := range slices.Concat(q["last"], q["lastEventId"]) {
		r.Last = newest(pos, r.Last)
	}
	r.Client = clientOfQuery(q)
	r.Reports = q.Get("reports") == "1"
	waited, err := strconv.ParseInt(q.Get("waited"), 10, 64)
	r.Receipts = err == nil && r.Proto == push.ProtoWS
	r.Waited = time.Duration(min(max(0, waited), waitedMax.Milliseconds())) * time.Millisecond
	r.Page, r.Samples = q.Get("page"), q.Get("samples") == "1"
	r.Guest = q.Get("guest") == "1"
	r.NoTries = q.Get("tries") == "0"
	r.NoAck = q.Get("ack") == "0"
	r.AckOnly = q.Get("ack") == "only" && r.Proto == push.ProtoStream
	r.Network, r.Region = network(q.Get("network")), q.Get("region")
	if e := readPoll(r, q); e != nil {
		return e
	}
	return readHistory(r, q)
}

func parseQuery(raw string) (url.Values, *HTTPError) {
	q, err := url.ParseQuery(raw)
	if err != nil {
		return nil, bad("bad_query", "cannot parse the query: percent-encode its values, including ; and %")
	}
	return q, nil
}

// readGroups reads the parameters that a body may continue.
func readGroups(r *Request, q url.Values) (e *HTTPError) {
	r.LostOnly = q.Get("gaps") == "lost"
	r.Joining = q.Get("joining") == "1"
	r.Reasons = q.Get("reasons") == "1"
	if r.Subscriptions, e = subscriptions(q); e != nil {
		return e
	}
	r.GroupPositions, e = groupPositions(q)
	return e
}

// readHistory ignores ?history= on all requests but plain streams with one subscription.
func readHistory(r *Request, q url.Values) *HTTPError {
	if !q.Has("history") || r.Proto != push.ProtoStream || r.Resume || len(r.Subscriptions) != 1 || r.HasBody {
		return nil
	}
	page, err := &r.HistoryPage, error(nil)
	page.HasAfter, page.Changes = q.Get("history") != "newest", q.Get("history_changes") == "1"
	if page.HasAfter {
		page.After, err = strconv.ParseUint(q.Get("history"), 10, 64)
	} else {
		page.Before = math.MaxUint64
	}
	if err != nil {
		return bad("bad_query", "?history= must be 0, newest or the seq of a stored message")
	}
	if q.Has("history_before") {
		page.Before, err = strconv.ParseUint(q.Get("history_before"), 10, 64)
		if err != nil || page.Before == 0 {
			return bad("bad_query", "?history_before= must be the seq of a stored message")
		}
	}
	if q.Has("history_n") {
		page.Count, err = strconv.Atoi(q.Get("history_n"))
		if err != nil || page.Count < 1 || page.Count > push.PageMax {
			return bad("bad_query", "?history_n= must be a number from 1 to "+strconv.Itoa(push.PageMax))
		}
	}
	r.History = true
	r.HistoryResume = q.Get("history_resume") == "1"
	r.NoTries = true
	return nil
}

// network reads the words of navigator.connection.type.
func network(word string) push.Network {
	switch word {
	case "":
		return push.NetworkNone
	case "wifi":
		return push.NetworkWifi
	case "cellular":
		return push.NetworkCellular
	}
	return push.NetworkOther
}

func names(q url.Values, key string, limit int) ([]string, *HTTPError) {
	var list []string
	for _, name := range q[key] {
		if !push.GoodName(name, limit) {
			return nil, bad("bad_"+key, fmt.Sprintf("?%s= must be 1 to %d bytes of UTF-8 without control characters", key, limit))
		}
		if slices.Contains(list, name) {
			continue
		}
		if len(list) == NamesMax {
			return nil, bad("bad_"+key, fmt.Sprintf("?%s= occurs more than %d times: open more connections", key, NamesMax))
		}
		list = append(list, name)
	}
	return list, nil
}

// Subscription is a group whose ordinary messages a client wants to resume.
type Subscription struct {
	Group    string
	Position string // the last gpos that the client has; empty for a new subscription
	Token    string // a subscription token, or empty
	Members  bool   // the client wants the member list
	Last     bool   // the client wants the last value, even if it resumes
}

// subscriptions reads ?subscribe=GROUP[@GPOS], with ?members=GROUP, ?last_value=GROUP and ?subscription_token=GROUP@TOKEN.
// Of a repeated group the last one counts, because a client that reconnects may append to its first URL.
func subscriptions(q url.Values) ([]Subscription, *HTTPError) {
	var list []Subscription
	index := map[string]int{} // in list, by group
	for _, text := range slices.Backward(q["subscribe"]) {
		group, position := cutGroup(text) // a damaged position earns a gap
		if !push.GoodName(group, push.GroupIDMax) {
			return nil, bad("bad_group", fmt.Sprintf("?subscribe= must name a group of 1 to %d bytes of UTF-8 without control characters", push.GroupIDMax))
		}
		if _, repeated := index[group]; !repeated {
			index[group] = len(list)
			list = append(list, Subscription{Group: group, Position: position})
		}
	}
	if len(list) > SubscriptionsMax {
		return nil, bad("bad_group", fmt.Sprintf("?subscribe= occurs more than %d times: open more connections", SubscriptionsMax))
	}
	of := func(group string) *Subscription {
		if i, ok := index[group]; ok {
			return &list[i]
		}
		return new(Subscription)
	}
	for _, group := range q["members"] {
		of(group).Members = true
	}
	for _, group := range q["last_value"] {
		of(group).Last = true
	}
	for _, text := range q["subscription_token"] {
		group, token := cutGroup(text)
		of(group).Token = token
	}
	slices.Reverse(list)
	return list, nil
}

// cutGroup splits GROUP[@VALUE]. The name of a group may contain @ too.
func cutGroup(text string) (group, value string) {
	if at := strings.LastIndexByte(text, '@'); at >= 0 {
		return text[:at], text[at+1:]
	}
	return text, ""
}

// groupPositions reads ?gpos=GROUP@GPOS. Of a repeated group, the last value counts.
func groupPositions(q url.Values) (map[string]string, *HTTPError) {
	if !q.Has("gpos") {
		return nil, nil
	}
	if len(q["gpos"]) > GroupPositionsMax {
		return nil, bad("bad_group", fmt.Sprintf("?gpos= occurs more than %d times: leave some groups out", GroupPositionsMax))
	}
	positions := map[string]string{}
	for _, text := range q["gpos"] {
		at := strings.LastIndexByte(text, '@')
		group := text[:max(0, at)]
		if at < 0 && text != "" || group != "" && !push.GoodName(group, push.GroupIDMax) {
			return nil, bad("bad_group", "?gpos= must be GROUP@GPOS for a group, @GPOS for broadcasts, or only @")
		}
		positions[group] = text[at+1:]
	}
	return positions, nil
}

func readResume(r *Request, q url.Values) *HTTPError {
	switch q.Get("resume") {
	case "1":
		r.Resume = true
	case "", "0":
	default:
		return bad("bad_resume", "?resume= must be 0 or 1")
	}
	return nil
}

// readPoll makes a plain request a long poll. Seconds outside of PollMin to
// PollMax are taken as the nearest bound; what is not a number is refused.
func readPoll(r *Request, q url.Values) *HTTPError {
	if r.Proto != push.ProtoStream || !q.Has("poll") {
		return nil
	}
	s, err := strconv.ParseUint(q.Get("poll"), 10, 16)
	if err != nil {
		return bad("bad_poll", fmt.Sprintf("?poll= must be a number of seconds from %d to %d", PollMin/time.Second, PollMax/time.Second))
	}
	r.Proto, r.Resume, r.Network = push.ProtoPoll, true, push.NetworkNone
	r.Poll = min(max(time.Duration(s)*time.Second, PollMin), PollMax)
	return nil
}

// readHeaders lets Authorization win over the query, because a client that
// reconnects by itself keeps its first URL.
func readHeaders(r *Request, h fields) *HTTPError {
	r.Tee = r.Tee || h.get("Push-Tee") == "1"
	r.Last = newest(h.get("Last-Event-Id"), r.Last)
	if len(r.Last) > LastMax {
		return bad("bad_last", fmt.Sprintf("the resume position is longer than %d bytes: send the last pos received, or none", LastMax))
	}
	if t := bearer(h.get("Authorization")); t != "" {
		r.Token = t
	}
	if r.Token == "" && r.Proto == push.ProtoWS {
		r.Token = protocolToken(h)
	}
	r.Guest = r.Guest && r.Token == ""
	for line := range h.all("Cookie") {
		r.cookies = append(r.cookies, line)
	}
	if len(r.Token) > TokenMax {
		return bad("bad_token", fmt.Sprintf("the token is longer than %d bytes: put fewer claims into it", TokenMax))
	}
	return nil
}

// bearer takes the token of the Bearer scheme (RFC 6750 section 2.1); other
// schemes belong to a proxy in front and are left alone.
func bearer(v string) string {
	scheme, token, _ := strings.Cut(v, " ")
	if !strings.EqualFold(scheme, "bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}
