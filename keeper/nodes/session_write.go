package nodes

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// write sends the node what it must hold whenever that changes, and otherwise
// signs of life. Whatever was committed while a write was under way is in the
// next one: a node that reads slowly skips what is past.
func (s *session) write(done <-chan struct{}) {
	life := time.NewTicker(s.all.cfg.Timing.Beat)
	defer life.Stop()
	for {
		_, more := s.all.cfg.Hub.Values()
		_, tokens := s.all.cfg.Hub.Tokens()
		frame, peers := s.all.peers.Frame.Get()
		err := s.updateTokens()
		if err == nil && s.social && frame != nil && frame != s.peers {
			if s.peers, s.social = frame, s.mayKnowSecret(); s.social {
				err = s.put(*frame)
			}
		}
		if err == nil && s.mayTake() {
			err = s.update()
		}
		if err != nil {
			s.conn.Close()
			return
		}
		select {
		case <-done:
			return
		case <-more:
		case <-tokens:
		case <-peers:
		case <-s.answered:
		case <-life.C:
			if err := s.put([]byte("\n")); err != nil {
				s.conn.Close()
				return
			}
		}
	}
}

// mayTake tells whether the node should be sent what is new: not while it has
// not answered the last, so that a storm of changes reaches each node at the
// node's own pace. One that forgets to answer is not forgotten.
func (s *session) mayTake() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.pending || time.Since(s.sentAt) >= s.all.cfg.Timing.Write
}

// update sends the node's difference, if there is one. Only finding it takes a
// turn: a node that reads slowly must not keep others waiting. What goes on
// from here to the socket is one goroutine per turn that was given back.
func (s *session) update() error {
	s.all.turns <- struct{}{}
	frame, documents := s.difference()
	<-s.all.turns
	if frame == nil {
		return nil
	}
	return s.putWithDocuments(frame, documents)
}

// updateTokens sends the tokens that hold to a node that wants them and has
// others. It does not wait for answers: what was revoked must be soon.
func (s *session) updateTokens() error {
	if s.tokens == "" {
		return nil
	}
	hash, frame := s.all.tokens.get(s.all.cfg.State)
	if hash == s.tokens {
		return nil
	}
	s.tokens = hash
	return s.put(frame)
}

// tokenFrame holds the frames with all tokens, made once for all sessions.
type tokenFrame struct {
	mu       sync.Mutex
	revision uint64
	hash     string // "" before the first
	frame    []byte
}

func (f *tokenFrame) get(s *state.State) (hash string, frame []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, _, now := s.Marks(); f.hash == "" || now != f.revision {
		var tokens []keeperapi.Token
		tokens, f.revision = s.NodeTokens()
		f.hash = keeperapi.TokensHash(tokens)
		f.frame = nil
		for first := true; first || len(tokens) > 0; first = false {
			n := min(len(tokens), tokensPerFrame)
			f.frame = append(f.frame, encode(&keeperapi.KeeperFrame{Tokens: &keeperapi.Tokens{List: tokens[:n], More: n < len(tokens)}})...)
			tokens = tokens[n:]
		}
	}
	return f.hash, f.frame
}

// difference returns the frame to send, nil for none, and the documents to which it refers.
func (s *session) difference() (frame []byte, documents []string) {
	all, delta, moved, values := s.all.cfg.State.Delta(s.join.ID, s.position)
	s.position = moved // only the writer's, once the session is admitted
	s.mu.Lock()
	s.through = values
	if all == nil && delta == nil {
		current := !s.pending && s.ack.Nacked <= s.ack.Applied
		if current {
			s.held = values
		}
		s.mu.Unlock()
		if current {
			s.all.progress(s, values, nil)
		}
		return nil, nil
	}
	s.sent, s.sentAt, s.pending = values, time.Now(), true
	s.mu.Unlock()
	return encode(&keeperapi.KeeperFrame{NowMS: s.all.cfg.Now(), Knobs: all, Delta: delta}), documentsOf(all, delta)
}

func (s *session) send(f *keeperapi.KeeperFrame) error { return s.put(encode(f)) }

func encode(f *keeperapi.KeeperFrame) []byte {
	b, err := json.Marshal(f)
	if err != nil { // texts and numbers always encode
		panic(err)
	}
	return append(b, '\n')
}

func (s *session) put(frames ...[]byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	for _, b := range frames {
		s.conn.SetWriteDeadline(time.Now().Add(s.all.cfg.Timing.Write))
		if _, err := s.conn.Write(b); err != nil {
			return err
		}
	}
	return nil
}
