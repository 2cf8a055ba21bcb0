//go:build e2e

package e2e

import (
	"bufio"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// BenchmarkRegions measures logins, messages and stored messages in the region eu. Rounds without a
// delay to the other region alternate with rounds of 60 ms. Names without a pin show that the delay works.
func BenchmarkRegions(b *testing.B) {
	const rounds, perRound = 20, 100
	f := startRegions(b, func(*node) {})
	f.shards("region eu", "place", "eu:", "--region", "eu")
	setRoundTrip := f.lan.Distant("n3", "n4")
	took, users := map[string][]time.Duration{}, 0
	visit := func(kind, prefix string) {
		users++
		user, gateway, entry := fmt.Sprint(prefix, users), f.nodes[users%2], f.nodes[users/2%2]
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": user, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}).SignedString(f.key)
		request, _ := http.NewRequestWithContext(b.Context(), http.MethodGet, "http://"+gateway.addr+"/connect?resume=1", nil)
		request.Header.Set("Authorization", "Bearer "+token)
		began := time.Now()
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			b.Fatal(err)
		}
		defer response.Body.Close()
		defer time.AfterFunc(10*time.Second, func() { response.Body.Close() }).Stop()
		lines := bufio.NewScanner(response.Body)
		await := func(what, text string) {
			for !strings.Contains(lines.Text(), text) {
				if !lines.Scan() {
					b.Fatalf("%s of %s: %v", what, user, lines.Err())
				}
			}
			took[kind+" "+what], began = append(took[kind+" "+what], time.Since(began)), time.Now()
		}
		await("login", `"hello"`)
		for _, class := range []string{"normal", "stored"} {
			if _, err := entry.api.Send(b.Context(), pushdapi.Send{User: user, Class: class, Data: []byte(`"is-` + class + `"`)}); err != nil {
				b.Fatal(err)
			}
			await(class, "is-"+class)
		}
	}
	for range rounds {
		setRoundTrip(0)
		for range perRound {
			visit("single", "eu:")
		}
		setRoundTrip(60 * time.Millisecond)
		for range perRound {
			visit("pinned", "eu:")
		}
		for range 3 {
			visit("unpinned", "u")
		}
	}
	for _, what := range []string{"login", "normal", "stored"} {
		ms := func(kind string, percent int) float64 {
			all := slices.Sorted(slices.Values(took[kind+" "+what]))
			return all[len(all)*percent/100].Seconds() * 1e3
		}
		b.Logf("%s, p50 and p99 in ms: single region %.2f %.2f, pinned %.2f %.2f, unpinned %.1f %.1f", what,
			ms("single", 50), ms("single", 99), ms("pinned", 50), ms("pinned", 99), ms("unpinned", 50), ms("unpinned", 99))
		b.ReportMetric(ms("pinned", 99)/ms("single", 99), what+"-p99-ratio")
	}
	b.ReportMetric(0, "ns/op")
}
