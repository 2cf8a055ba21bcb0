package broker_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// slowOwners is a fleet that reports outcomes only when the test says so.
type slowOwners struct {
	brokertest.Fleet
	data     chan byte // the last digit of each message
	receipts chan uint32
}

func (f *slowOwners) Publish(from routing.Publisher, messages []routing.Message) int {
	for _, m := range messages {
		f.data <- m.Body[len(m.Body)-1]
		f.receipts <- from.Receipt
	}
	return len(messages)
}

func TestClientMessagesKeepTheirOrderAcrossGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, owners := brokertest.New(t), &slowOwners{data: make(chan byte, 10), receipts: make(chan uint32, 10)}
		began := time.Now()
		r.Fleet, r.Clock = owners, func() int64 { return int64(time.Since(began)) }
		stop := make(chan struct{})
		defer synctest.Wait()
		defer close(stop)
		go r.PublishForClients(stop)
		publish := func(sender push.Handle, group string, data int) {
			r.FromClient(sender, parse(t, fmt.Sprintf(`{"group":%q,"data":%d}`, group, data)))
		}
		expect := func(want string) {
			t.Helper()
			synctest.Wait()
			var got strings.Builder
			for range len(owners.data) {
				got.WriteByte(<-owners.data)
			}
			if got.String() != want {
				t.Fatalf("published %q, want %q", &got, want)
			}
		}
		publish(1, "a", 1)
		expect("1")
		publish(1, "a", 2)
		publish(1, "b", 3)
		publish(1, "a", 4)
		publish(2, "b", 5) // another client does not wait
		expect("25")
		r.Receipts.Finish(<-owners.receipts, 1)
		expect("")
		r.Receipts.Finish(<-owners.receipts, 2)
		expect("3")
		time.Sleep(r.Knobs.Wait.Get()) // the owner of b stays silent
		expect("4")
	})
}

func TestQueuedClientMessagesKeepTheirSendersInAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := brokertest.New(t), brokertest.New(t)
		old.FromClient(1, parse(t, `{"group":"a","data":1}`))
		old.FromClient(1, parse(t, `{"group":"b","data":2}`)) // waits for the first message
		old.FromClient(2, parse(t, `{"group":"b","data":3}`))
		out, in, err := handover.Pair()
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		err = errors.Join(old.HandOver(out), out.Flush())
		out.Close()
		for err == nil {
			kind, record, closed := in.Next()
			if closed != nil {
				break
			}
			err = next.TakeOver(kind, record)
		}
		if err != nil {
			t.Fatal(err)
		}
		owners := &slowOwners{data: make(chan byte, 10), receipts: make(chan uint32, 10)}
		next.Fleet = owners
		stop := make(chan struct{})
		defer synctest.Wait()
		defer close(stop)
		go next.PublishForClients(stop)
		synctest.Wait()
		if len(owners.data) != 2 || <-owners.data != '1' || <-owners.data != '3' {
			t.Error("the new process did not publish exactly the messages 1 and 3")
		}
	})
}
