//go:build integration

package member_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

type nodeWithUsers struct {
	*node
	users float64
}

func (n nodeWithUsers) Beat() keeperapi.Beat {
	return keeperapi.Beat{Health: "serving", Harms: []keeperapi.Harm{{Kind: keeperapi.HarmUnserved, Share: chance.Share{Of: n.users}}}}
}

// The added step depends on the rollout's ID, which is another when the request is repeated.
func TestRepeatedStartWithAnAddedStepGetsItsFirstAnswer(t *testing.T) {
	k, c, _ := fleet(t, 1, 0)
	users := []float64{25, 25, 0, 0, 0, 0}
	for i := range users {
		n := nodeWithUsers{&node{id: fmt.Sprint("gw-", i), held: map[string]string{}}, users[i]}
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() { defer close(done); _ = c.NewSession(n, slog.New(slog.DiscardHandler)).Run(ctx) }()
		t.Cleanup(func() { cancel(); <-done })
	}
	connected(t, c, len(users))
	start := func(key, value string) (id string) {
		body, _ := json.Marshal(rollout(value, "", time.Hour, "1", "all"))
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+k.Configs[0].API[0]+"/v1/rollouts", bytes.NewReader(body))
		request.Header.Set("Idempotency-Key", key)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		var answer struct{ Rollout string }
		if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
			t.Fatal(err)
		}
		return answer.Rollout
	}
	attempts, added := 0, 0
	eventually(t, "five plans have got another first step", func() bool {
		attempts++
		key := fmt.Sprint("key-", attempts)
		first, again, other := start(key, "256"), start(key, "256"), start(key, "257")
		if first == "" || again != first || other != "" {
			t.Fatalf("got %q, then %q, and for another value %q", first, again, other)
		}
		if phaseOf(t, c, first).Steps[0] != "1" {
			added++
		}
		if _, err := c.AbortRollout(t.Context(), first, keeperapi.RolloutMoveRequest{}); err != nil {
			t.Fatal(err)
		}
		return added == 5
	})
}
