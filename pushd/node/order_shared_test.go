//go:build integration

package node_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestPipelinedRequestsToUsersOfOneConnectionKeepTheirOrder(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	const users, count = 6, 120
	query := "user=u0"
	for i := 1; i < users; i++ {
		query += fmt.Sprintf("&user=u%d", i)
	}
	var readers []*reader
	for _, n := range nodes {
		readers = append(readers, read(t, n, query, 0))
	}
	var requests strings.Builder
	for i := range count {
		requests.WriteString(postRequest("/v1/send", fmt.Sprintf(`{"user":"u%d","data":%d}`, i%users, i)))
		requests.WriteString(postRequest("/v1/send", fmt.Sprintf(`{"user":"other%d","data":0}`, i)))
	}
	io.WriteString(dialPrivate(t, nodes[0]), requests.String())
	for _, r := range readers {
		for i := range count {
			r.next(fmt.Sprintf(`"data":%d}`, i))
		}
	}
}
