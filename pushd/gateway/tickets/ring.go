// Package tickets makes the keys of TLS session tickets, and shares them in a fleet, so that a client can resume its
// session on any node.
//
// The keys are random and exist only in memory. Each node regularly exchanges its keys with one peer, the same for
// all nodes. A key is mixed with the fleet's secret before use, so replacing that secret ends all sessions that a
// removed host could read or forge.
package tickets

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// Question begins a request between nodes. The sender's keys follow in JSON, and the answer has the receiver's.
const Question = "tickets1="

const (
	rotation      = 12 * time.Hour
	jitterMax     = time.Hour // so that one node rotates for all
	lifetime      = 24 * time.Hour
	skewMax       = time.Hour   // a key from further in the future would outlive its lifetime
	spreadTime    = time.Minute // in which a new key reaches all nodes
	keysMax       = 64          // a ticket is tried with each key
	exchangeEvery = 10 * time.Second
	firstRetry    = time.Second
)

type key struct {
	Created int64  `json:"created"` // Unix time in seconds
	Random  []byte `json:"random"`
}

func (k key) age(now time.Time) time.Duration { return now.Sub(time.Unix(k.Created, 0)) }

// Ring holds a node's keys. Its methods may be called from any goroutine.
type Ring struct {
	fleetKey func() []byte
	jitter   time.Duration

	mu   sync.Mutex
	keys []key  // the newest first
	salt []byte // the last result of fleetKey that was not nil
}

// New returns an empty ring. fleetKey returns a key that derives from the fleet's secret, or nil if the node has no
// such secret. The ring shares nothing then, because its links may be readable.
func New(fleetKey func() []byte) *Ring {
	return &Ring{fleetKey: fleetKey, jitter: mathrand.N(jitterMax)}
}

// Keys returns the keys for tls.Config.SetSessionTicketKeys. The first one encrypts new tickets.
func (r *Ring) Keys(now time.Time) [][32]byte {
	salt := r.fleetKey()
	r.mu.Lock()
	defer r.mu.Unlock()
	if salt != nil {
		r.salt = salt
	}
	r.merge(now, nil)
	if len(r.keys) == 0 || r.keys[0].age(now) > rotation+r.jitter {
		fresh := key{Created: now.Unix(), Random: make([]byte, sha256.Size)}
		_, _ = rand.Read(fresh.Random) // it never fails
		r.merge(now, []key{fresh})
	}
	all := make([][32]byte, len(r.keys))
	for i, k := range r.keys {
		mac := hmac.New(sha256.New, k.Random)
		mac.Write(r.salt)
		mac.Sum(all[i][:0])
	}
	spread := slices.IndexFunc(r.keys, func(k key) bool { return k.age(now) >= spreadTime })
	if spread < 0 {
		spread = len(all) - 1
	}
	all[0], all[spread] = all[spread], all[0]
	return all
}

// merge adds keys, and removes those that have expired. The caller holds r.mu.
func (r *Ring) merge(now time.Time, more []key) {
	all := slices.DeleteFunc(append(r.keys, more...), func(k key) bool {
		return k.age(now) >= lifetime || k.age(now) < -skewMax || len(k.Random) != sha256.Size
	})
	slices.SortFunc(all, func(a, b key) int {
		return cmp.Or(cmp.Compare(b.Created, a.Created), bytes.Compare(a.Random, b.Random))
	})
	all = slices.CompactFunc(all, func(a, b key) bool { return bytes.Equal(a.Random, b.Random) })
	r.keys = all[:min(len(all), keysMax)]
}

// Answer responds to a Question.
func (r *Ring) Answer(question string) []byte {
	if r.fleetKey() == nil || !r.add([]byte(strings.TrimPrefix(question, Question))) {
		return nil
	}
	return r.encode()
}

// add merges the keys of another node, and reports whether it could read them.
func (r *Ring) add(text []byte) bool {
	var theirs []key
	err := json.Unmarshal(text, &theirs)
	if err != nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.merge(time.Now(), theirs)
	return true
}

func (r *Ring) encode() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.merge(time.Now(), nil)
	text, _ := json.Marshal(r.keys) // numbers and bytes always encode
	return text
}

// Share exchanges keys until stop is closed. ask sends a question to the first other node by name, and returns
// nil without an answer.
func (r *Ring) Share(stop <-chan struct{}, ask func(ctx context.Context, question string) []byte) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-stop
		cancel()
	}()
	pause := firstRetry
	for {
		own := r.encode()
		if r.fleetKey() != nil && r.add(ask(ctx, Question+string(own))) {
			pause = exchangeEvery
		}
		select {
		case <-stop:
			return
		case <-time.After(pause):
		}
		pause = min(pause+firstRetry, exchangeEvery)
	}
}
