package message

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// frame is what a listener looks at in a data or control frame.
type frame struct {
	Type    string          `json:"type"`
	Seq     uint32          `json:"seq"`
	Pos     string          `json:"pos"`
	ID      string          `json:"id"`
	Group   string          `json:"group"`
	Data    json.RawMessage `json:"data"`
	Conn    string          `json:"conn"`
	PingMS  int64           `json:"ping_ms"`
	From    json.RawMessage `json:"from"` // a number in gap, the author in a message
	To      uint32          `json:"to"`
	Count   uint32          `json:"count"`
	Reason  string          `json:"reason"`
	After   string          `json:"after"`
	AfterMS int64           `json:"after_ms"`
	Code    json.RawMessage `json:"code"` // a number in close, a word in error
	Message string          `json:"message"`

	Done       bool   `json:"done"`
	Incomplete bool   `json:"incomplete"`
	Replaced   bool   `json:"replaced"`
	All        bool   `json:"all"`
	StoreSeq   uint64 `json:"store_seq"`
}

// closed says that a close frame came and what it held.
func (f *frame) closed() (ending, bool) {
	if f.Type != "close" {
		return ending{}, false
	}
	code, _ := strconv.Atoi(string(f.Code))
	return ending{code: code, reason: f.Reason}, true
}

// frame takes one frame, prints it, and remembers what a reconnect needs.
func (l *listener) frame(b []byte) (*frame, error) {
	f := &frame{}
	if err := json.Unmarshal(b, f); err != nil {
		return nil, fmt.Errorf("the node sent a frame that is not JSON: %w", err)
	}
	switch f.Type {
	case "hello":
		l.connected = true
		l.ping = time.Duration(f.PingMS) * time.Millisecond
	case "drain":
		l.draining, l.drainAfter = true, min(time.Minute, time.Duration(max(0, f.AfterMS))*time.Millisecond)
	}
	if f.Pos != "" {
		l.last = f.Pos
	}
	if err := l.show(f, b); err != nil {
		return nil, err
	}
	if f.Type == "" {
		if l.seen++; l.count > 0 && l.seen >= l.count {
			return f, errEnough
		}
	}
	return f, nil
}

// show prints a frame: as it came for programs, a line for people. Pings are
// no news.
func (l *listener) show(f *frame, raw []byte) error {
	if !l.ForPeople() {
		doc := json.RawMessage(strings.Clone(string(raw)))
		return l.print(app.One(doc, nil))
	}
	if f.Type == "ping" || (f.Type == "hello" && l.proto == "poll" && l.everBeen) {
		return nil
	}
	text, mark := frameText(f)
	if l.Wide() {
		text = string(raw)
	}
	if l.proto == "poll" && f.Type == "close" && strings.TrimSpace(string(f.Code)) == "1000" {
		return nil
	}
	_, err := fmt.Fprintln(l.Out, l.Style.Apply(mark, l.Now().Format("15:04:05.000")+"  "+table.Safe(text)))
	return err
}

func frameText(f *frame) (string, table.Mark) {
	switch f.Type {
	case "", "deleted", "chunk":
		head := cmp.Or(f.Type, strconv.Itoa(int(f.Seq)))
		for _, p := range [][2]string{{"group ", f.Group}, {"id ", f.ID}} {
			if p[1] != "" {
				head += "  " + p[0] + p[1]
			}
		}
		return head + contentText(f), table.Plain
	case "hello":
		return "hello  conn " + f.Conn + "  ping every " + units.Seconds(float64(f.PingMS)/1000), table.Faint
	case "gap":
		return "gap  " + gapText(f) + " (" + f.Reason + ")", table.Bad
	case "drain":
		return "drain  the node asks the client to reconnect after " + units.Seconds(float64(f.AfterMS)/1000), table.Warn
	case "close":
		return "close  " + string(f.Code) + " " + f.Reason, table.Warn
	case "error":
		return "error  " + string(f.Code) + " " + f.Message, table.Bad
	}
	return f.Type, table.Faint
}

func contentText(f *frame) string {
	switch {
	case f.Incomplete:
		return "  incomplete  " + string(f.Data)
	case f.Done:
		return "  done  " + string(f.Data)
	case f.Replaced:
		return "  replaced  " + string(f.Data)
	case f.Type == "":
		return "  " + string(f.Data)
	case f.All:
		return "  all messages"
	case f.ID == "":
		return "  seq " + strconv.FormatUint(f.StoreSeq, 10)
	}
	return ""
}

func gapText(f *frame) string {
	switch {
	case f.Count > 0:
		return fmt.Sprintf("%s to %d, %s lost", f.From, f.To, units.Plural(int64(f.Count), "message"))
	case f.Group != "":
		return "messages to group " + f.Group + " may be missing"
	case f.After != "":
		return "messages after " + f.After + " are lost"
	}
	return "messages may be missing"
}

// path is the request of the next connection.
func (l *listener) path() string {
	q := url.Values{"resume": {"1"}}
	if l.token == "" && l.user != "" {
		q.Set("user", l.user)
	}
	if len(l.groups) > 0 {
		q["group"] = l.groups
	}
	if l.last != "" {
		q.Set("last", l.last)
	}
	if l.proto == "poll" {
		q.Set("poll", "25")
	}
	return "/connect?" + q.Encode()
}

// silence is how long a node may say nothing before it is taken for gone.
func (l *listener) silence() time.Duration {
	if l.ping <= 0 {
		return 2 * time.Minute
	}
	return 3*l.ping + 5*time.Second
}
