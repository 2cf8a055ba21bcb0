//go:build integration

package node_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestPipelinedRequestsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	f := func(t *testing.T, nodes ...*testnode.Node) {
		var readers []*reader
		for _, n := range nodes {
			turn(t, n, "publish.wait", "30s")
			readers = append(readers, read(t, n, "user=ann&group=g0&group=g1&group=g2&group=g3&group=g4", 0))
		}
		const count = 90
		var requests strings.Builder
		for i := range count {
			target := fmt.Sprintf(`"group":"g%d"`, i%5)
			if i%3 == 2 {
				target = `"user":"ann"`
			}
			requests.WriteString(postRequest("/v1/send", fmt.Sprintf(`{%s,"data":%d}`, target, i)))
		}
		io.WriteString(dialPrivate(t, nodes[0]), requests.String())
		for _, r := range readers {
			for i := range count {
				r.next(fmt.Sprintf(`"data":%d}`, i))
			}
		}
	}
	t.Run("one node", func(t *testing.T) { f(t, startNarrow(t)) })
	t.Run("fleet", func(t *testing.T) { f(t, fleetOf(t, "a", "b", "c")...) })
}
