package sessiontest

import (
	"bufio"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Ask sends one poll.
func (c *Raw) Ask(query string, headers ...string) {
	c.T.Helper()
	c.Send(Request(push.ProtoPoll, query, headers...))
}

// Answer reads one response and returns its frames; closed tells that the
// connection ends with it.
func (c *Raw) Answer() (frames []Frame, closed bool) {
	c.T.Helper()
	resp := c.Response(200)
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		f, err := ParseFrame(lines.Bytes())
		if err != nil {
			c.T.Fatalf("line %q: %v", lines.Text(), err)
		}
		frames = append(frames, f)
	}
	if lines.Err() != nil || len(frames) == 0 || frames[0].Str("type") != "hello" {
		c.T.Fatalf("answer %v, %v; want it to begin with hello", frames, lines.Err())
	}
	return frames[1:], resp.Close
}

func (c *Raw) ExpectAnswer(data ...int) (last string) {
	c.T.Helper()
	frames, _ := c.Answer()
	var got []int
	for _, f := range frames {
		got = append(got, f.Num("data"))
		last = f.Str("pos")
	}
	if fmt.Sprint(got) != fmt.Sprint(data) {
		c.T.Fatalf("answer %v, want data %v", frames, data)
	}
	return last
}

func (r *Rig) Waiting(n int64) func() bool {
	return func() bool { return r.Conns.Totals.Open[push.ProtoPoll] == n }
}
