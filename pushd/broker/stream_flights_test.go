package broker_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

func TestLaunchedMessagesShareOneWaitUnlessTheyCouldOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := brokertest.New(t)
		b.Fleet = &brokertest.Fleet{Room: 100, Shared: &partition.Set{}} // no outcome comes
		s, err := b.OpenStream(broker.Caller{}, false)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		var rounds []int
		collect := func() {
			rounds = append(rounds, 0)
			s.Collect(time.Second, func() {}, func(c receipt.Counts) { rounds[len(rounds)-1] += int(c.Pending) })
		}
		began := time.Now()
		for _, target := range []string{`"user":"ann"`, `"user":"bob"`, `"user":"ann"`, `"group":"news"`, `"group":"news"`, `"group":"sport"`} {
			m := parse(t, `{`+target+`,"data":1}`)
			if !s.MayLaunch(m) {
				collect()
			}
			if err := s.Launch(m); err != nil {
				t.Fatal(err)
			}
		}
		collect()
		if want := []int{0, 3, 2, 1}; !slices.Equal(rounds, want) || time.Since(began) != 3*time.Second {
			t.Errorf("the rounds had %v messages and took %v, want %v and 3s", rounds, time.Since(began), want)
		}
	})
}
