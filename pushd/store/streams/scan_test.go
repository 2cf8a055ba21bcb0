//go:build integration

package streams_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestSlowScanDropsNothing(t *testing.T) {
	const records = 2500
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	start := x.Last()
	x.Fill(records, func(i int) string { return fmt.Sprint(i) })
	seen := 0
	err := x.Client.Scan(t.Context(), streams.Range{Stream: streams.Messages, After: start, Upto: streams.Unlimited}, func(*streams.Record) error {
		seen++
		if seen%500 > 10 {
			return nil
		}
		// The scan has just requested more. These round trips let the server get ahead of it.
		for range 10 {
			if _, err := x.Client.LeaderInfo(t.Context(), streams.Messages); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || seen != records || x.Client.Conn.LastError() != nil {
		t.Errorf("%d records, %v; connection: %v", seen, err, x.Client.Conn.LastError())
	}
}
