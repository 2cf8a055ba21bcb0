package state

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// commit changes the state; it cannot fail any more.
type commit func(*turn) keeperapi.Result

// turn is one command being applied.
type turn struct {
	*command
	revision uint64 // the state's, if there is an event
	events   []keeperapi.Event
	what     string // line of audit; empty: none
	values   bool   // some knob's value changed
}

// tell records an event of this turn.
func (t *turn) tell(e keeperapi.Event) {
	e.Revision, e.At = t.revision, t.At
	if t.what != "" { // by a person
		e.Who, e.Why = t.Who, t.Why
	}
	t.values = t.values || e.ChangesValues()
	t.events = append(t.events, e)
}

// Apply runs one command and returns an encoded keeperapi.Result. A refused
// command changes nothing. The index is the log's affair: the log hands each
// entry over once, so the state needs none.
//
// At a command that is too new for this build the state stops, see Unread: what
// followed would be carried out on something else than the others have.
func (s *State) Apply(_ uint64, cmd []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unread != 0 {
		return s.refusal(tooNew(s.unread))
	}
	c, no := decode(cmd)
	if no != nil {
		if c != nil && c.V > Version {
			s.unread = c.V
		}
		return s.refusal(no)
	}
	s.version = max(s.version, c.V) // refused or not, it is in the log
	digest := c.digest()
	if c.ID != "" {
		if a := s.answered[c.ID]; a != nil {
			return s.repeat(a, digest)
		}
	}
	do, no := s.judge(c)
	if no != nil {
		return s.refusal(no)
	}
	t := &turn{command: c, revision: s.revision + 1}
	r := do(t)
	s.close(t)
	r.Revision = s.revision
	out := encodeResult(r)
	if c.ID != "" {
		s.remember(&answer{ID: c.ID, Digest: digest, Result: out})
	}
	return out
}

func tooNew(version int) *keeperapi.Error {
	return refuse(keeperapi.CodeVersion, "this keeper stopped at a command of version %d because it supports only up to version %d: upgrade it", version, Version)
}

// Versions returns the newest version among the commands so far, which whoever
// joins must read, and the newest that this build reads.
func (s *State) Versions() (written, read int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.version, Version
}

// Unread returns the version of the command at which this state stopped because
// the build is too old for it; 0 while it follows. A newer build that starts
// from the same log goes on there.
func (s *State) Unread() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.unread
}

// Check tells what Apply would answer, and changes nothing. The revision is the
// one that a change would get.
func (s *State) Check(cmd []byte) keeperapi.Result {
	s.mu.RLock()
	defer s.mu.RUnlock()
	c, no := decode(cmd)
	if no == nil {
		_, no = s.judge(c)
	}
	if no != nil {
		return keeperapi.Result{Revision: s.revision, Error: no}
	}
	return keeperapi.Result{Revision: s.revision + 1}
}

// judge checks a command against the state and returns how to carry it out. It
// reads only, which is why a refusal leaves no trace.
func (s *State) judge(c *command) (commit, *keeperapi.Error) {
	judge := judges[c.Op]
	if judge == nil {
		return nil, refuse(keeperapi.CodeVersion, "this keeper does not support the command %q: upgrade all keepers first", shortened(string(c.Op)))
	}
	return judge(s, c)
}

// close makes the turn's events, revision and audit part of the state.
func (s *State) close(t *turn) {
	if len(t.events) == 0 {
		return
	}
	s.revision = t.revision
	if t.values {
		s.values = t.revision
	}
	if slices.ContainsFunc(t.events, func(e keeperapi.Event) bool { return e.ChangesTokens() }) {
		s.opened = t.revision
	}
	s.ring.add(t.events, s.limits.Events)
	if t.what != "" {
		s.addAudit(t, t.what)
	}
}

func (s *State) addAudit(t *turn, what string) {
	entry := keeperapi.Audit{Revision: s.revision, At: t.At, Who: t.Who, What: what, Why: t.Why, From: t.From}
	s.audit = keepLast(append(s.audit, entry), s.limits.Audit)
}

func (s *State) refusal(e *keeperapi.Error) []byte {
	return encodeResult(keeperapi.Result{Revision: s.revision, Error: e})
}

func encodeResult(r keeperapi.Result) []byte {
	b, err := json.Marshal(r)
	if err != nil { // numbers and texts always encode
		panic(err)
	}
	return b
}

// answer is the result of a command that carried an ID.
type answer struct {
	ID     string          `json:"id"`
	Digest uint64          `json:"digest"` // of the command, see digest
	Result json.RawMessage `json:"result"`
}

// digest tells commands apart whatever the leader stamped on them.
func (c *command) digest() uint64 {
	if c.ID == "" {
		return 0
	}
	h := sha256.New()
	h.Write([]byte(c.Op + "\x00" + Op(c.Who) + "\x00"))
	h.Write(c.Body)
	return binary.BigEndian.Uint64(h.Sum(nil))
}

func (s *State) repeat(a *answer, digest uint64) []byte {
	if a.Digest != digest {
		return s.refusal(refuse(keeperapi.CodeReused,
			"the idempotency key %s was used for another command: use a new key", shortened(a.ID)))
	}
	return a.Result
}

func (s *State) remember(a *answer) {
	s.answers = append(s.answers, a)
	s.answered[a.ID] = a
	s.forgetAnswers()
}

func (s *State) forgetAnswers() {
	for len(s.answers) > s.limits.IDs {
		delete(s.answered, s.answers[0].ID)
		s.answers[0] = nil
		s.answers = s.answers[1:]
	}
}

// keepLast drops the oldest so that at most limit stay.
func keepLast[T any](list []T, limit int) []T {
	if over := len(list) - limit; over > 0 {
		clear(list[:over])
		return list[over:]
	}
	return list
}
