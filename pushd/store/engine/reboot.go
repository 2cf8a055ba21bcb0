package engine

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// rebooted uses up numbers of streams that are kept alone, if the machine has started since they were
// open. With its power it may have lost their last messages, and would give new ones the same
// numbers: a client that had the old ones would skip those. That applies to every sync interval, because a client can
// get a message while its confirmation waits for a shared sync.
func (in *Integrity) rebooted() error {
	s := in.store
	dir, file := filepath.Join(s.Dir, dirAlone), filepath.Join(s.Dir, "boot_id")
	now, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	was, _ := os.ReadFile(file)
	if bytes.Equal(was, now) {
		return nil
	}
	if len(was) > 0 && exists(dir) {
		if err := errors.Join(in.skip(dir), syncAll(dir)); err != nil {
			return err
		}
	}
	return durable.WriteFile(file, now, 0o600)
}

// skipMax bounds for how long a time numbers are used up, which takes about as long.
const skipMax = 10 * time.Second

func (in *Integrity) skip(dir string) error {
	c, end, err := in.private(dir)
	if err != nil {
		return err
	}
	defer end()
	for subject, rate := range in.store.Blanks {
		count := int(float64(rate) * min(max(in.store.Sync, time.Second), skipMax).Seconds())
		if err := writeBlanks(c, subject, count); err != nil {
			return err
		}
	}
	return nil
}

// blanksMax limits the blanks that a stream holds at once, so that they do not push its messages out.
const blanksMax = 1000

// writeBlanks uses up more than count positions of the stream with a subject, if there is such a stream.
func writeBlanks(c *nats.Conn, subject string, count int) error {
	for left := count; left >= 0; left-- {
		if left%blanksMax != 0 {
			if err := c.Publish(subject, nil); err != nil {
				return err
			}
			continue
		}
		response, err := c.Request(subject, nil, askMax)
		if errors.Is(err, nats.ErrNoResponders) {
			return nil
		}
		var ack server.PubAck
		if err == nil && left > 0 && json.Unmarshal(response.Data, &ack) == nil {
			_, err = c.Request(fmt.Sprintf(server.JSApiStreamPurgeT, ack.Stream), fmt.Appendf(nil, `{"filter":%q}`, subject), askMax)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// private opens the streams in a folder for nobody else.
func (f files) private(dir string) (c *nats.Conn, end func(), err error) {
	f.index(dir, false)
	most, err := room(dir)
	if err != nil {
		return nil, nil, err
	}
	s, err := server.NewServer(&server.Options{ServerName: f.node, DontListen: true, NoSigs: true, NoLog: true, JetStream: true, StoreDir: dir,
		JetStreamMaxStore: max(most, f.store.reserved(dir)+roomMin), MaxPayload: payloadMax})
	if err != nil {
		return nil, nil, err
	}
	failed := make(chan error, 1)
	s.SetLoggerV2(&logger{f, failed, new(atomic.Bool)}, false, false, false) // for Store.cutOff
	end = func() { c.Close(); s.Shutdown(); s.WaitForShutdown() }
	err = errors.New("cannot open the store")
	s.Start()
	select {
	case err = <-failed:
	default:
		if s.ReadyForConnections(startMax) {
			c, err = nats.Connect("", nats.InProcessServer(s))
		}
	}
	if err != nil {
		end()
	}
	return c, end, err
}
