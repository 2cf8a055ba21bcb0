package tlsfile

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// ticketPeriod is how long new tickets are made with one key.
const ticketPeriod = 12 * time.Hour

// secretLeast is the least length of a secret, in bytes.
const secretLeast = 32

// Tickets makes the keys with which clients resume their sessions. Servers with
// the same secret have the same keys at the same time without talking to one
// another.
type Tickets struct {
	path string
	log  *slog.Logger

	mu     sync.Mutex
	stamp  string    // of the file when it was last tried
	retry  time.Time // when to read a refused file again
	bad    error     // why the file was refused
	secret [sha256.Size]byte
}

// TicketKeys names the keys of one period; it can be compared.
type TicketKeys struct {
	secret [sha256.Size]byte
	period int64
}

// OpenTickets reads the secret, again when its file changes.
func OpenTickets(path string, log *slog.Logger) (*Tickets, error) {
	t := &Tickets{path: path, log: log, stamp: stamp(path)}
	return t, t.read()
}

// CheckSecret tells what is wrong with the text of a secret.
func CheckSecret(text []byte) error {
	if n := len(bytes.TrimSpace(text)); n < secretLeast {
		return fmt.Errorf("the session ticket secret has %d bytes: create a secret of at least %d with openssl rand -hex 32", n, secretLeast)
	}
	return nil
}

func (t *Tickets) read() error {
	text, err := textfile.ReadRaw(t.path)
	if err != nil {
		return fmt.Errorf("session ticket secret: %w", err)
	}
	if err := CheckSecret(text); err != nil {
		return fmt.Errorf("%s: %w", t.path, err)
	}
	t.secret = sha256.Sum256(bytes.TrimSpace(textfile.DecodeSecret(text)))
	return nil
}

// Current names the keys for now.
func (t *Tickets) Current(now time.Time) TicketKeys {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reload(now)
	return TicketKeys{t.secret, now.Unix() / int64(ticketPeriod/time.Second)}
}

// Failing returns why the file's present content is not in use, or nil. t may be nil.
func (t *Tickets) Failing(now time.Time) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reload(now)
	return t.bad
}

func (t *Tickets) reload(now time.Time) {
	at := stamp(t.path)
	if changed := at != t.stamp; changed || t.bad != nil && now.After(t.retry) {
		t.stamp, t.retry = at, now.Add(retryEvery)
		if t.bad = t.read(); t.bad != nil && changed {
			t.log.Error("cannot load the new session ticket secret; keeping the old secret", "err", t.bad)
		}
	}
}

// Keys are the one for new tickets, and those of servers whose clock is in the
// period before or after.
func (k TicketKeys) Keys() (keys [][32]byte) {
	for _, period := range []int64{k.period, k.period - 1, k.period + 1} {
		key, err := hkdf.Key(sha256.New, k.secret[:], nil, fmt.Sprintf("pushfleet session tickets %d", period), 32)
		if err != nil {
			panic(err) // only for more bytes than the hash can give
		}
		keys = append(keys, [32]byte(key))
	}
	return keys
}
