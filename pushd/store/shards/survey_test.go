package shards

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
)

func FuzzPageToken(f *testing.F) {
	for _, token := range []string{"", "1-2", "1-2.ff-0", "1-2.3-4.5-6", "1-2x", "ann", "-1-1"} {
		f.Add(token, uint64(7))
	}
	f.Fuzz(func(t *testing.T, token string, seq uint64) {
		got, err := parsePageToken(token, 2)
		if err == nil && !strings.HasPrefix(pageToken(got), token) {
			t.Errorf("%q was accepted as %v", token, got)
		}
		want := []maintenance.SurveyPosition{{Messages: seq, Acks: 1}, {Acks: seq}, {}}
		got, err = parsePageToken(pageToken(want[:2]), 3)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	})
}
