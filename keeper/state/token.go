package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func (s *State) judgeToken(c *command, b *keeperapi.TokenSet) (commit, *keeperapi.Error) {
	old := s.tokens[b.Name]
	if b.Remove {
		if old == nil {
			return nil, refuse(keeperapi.CodeUnknownName, "no token is named %q: see pushctl keeper tokens", shortened(b.Name))
		}
		return func(t *turn) keeperapi.Result {
			t.what = "remove token " + b.Name
			s.dropToken(t, old)
			return keeperapi.Result{}
		}, nil
	}
	if no := s.judgeNewToken(c, b); no != nil {
		return nil, no
	}
	return func(t *turn) keeperapi.Result {
		t.what = "add token " + b.Name + " for " + string(b.Role)
		s.addToken(t, b)
		return keeperapi.Result{}
	}, nil
}

func (s *State) addToken(t *turn, b *keeperapi.TokenSet) {
	tok := &keeperapi.Token{Name: b.Name, Role: b.Role, Rights: b.Rights, Hash: b.Hash, Expires: b.Expires, Who: t.Who, At: t.At}
	s.tokens[b.Name], s.hashes[b.Hash] = tok, tok
	t.tell(keeperapi.Event{Kind: keeperapi.KindTokenAdded, Value: b.Name})
}

// HasToken reports whether a token has this name.
func (s *State) HasToken(name string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.tokens[name] != nil
}

// TokenAllows reports whether a token with this name exists, and still has a role.
func (s *State) TokenAllows(name string, need keeperapi.Role) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.tokens[name] != nil && s.tokens[name].Role.Allows(need)
}

// TokenHash returns the hash of the token with a name, or "".
func (s *State) TokenHash(name string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return cmp.Or(s.tokens[name], &keeperapi.Token{}).Hash
}

// judgeRights checks all of a token but its secret.
func judgeRights(c *command, b *keeperapi.TokenSet) *keeperapi.Error {
	if !named(b.Name, 128) {
		return refuse(keeperapi.CodeMalformed, "%q is not a valid token name: use 1 to 128 letters, digits and _.:/@-", shortened(b.Name))
	}
	if !b.Role.Known() {
		return refuse(keeperapi.CodeMalformed, "%q is not a role: use publish, read, operate or admin", shortened(string(b.Role)))
	}
	if err := b.Rights.Check(b.Role); err != nil {
		return refuse(keeperapi.CodeMalformed, "%s", err)
	}
	if b.Expires < 0 || b.Expires > keeperapi.TimeMax || b.Expires != 0 && b.Expires <= c.At {
		return refuse(keeperapi.CodeMalformed, "the expiry time is in the past: specify a later time")
	}
	return nil
}

func (s *State) judgeNewToken(c *command, b *keeperapi.TokenSet) *keeperapi.Error {
	if no := judgeRights(c, b); no != nil {
		return no
	}
	if !isHash(b.Hash) {
		return refuse(keeperapi.CodeMalformed, "the token has no valid SHA-256 hash: send the hash as 64 hexadecimal digits, not the token's secret")
	}
	for _, r := range s.running {
		if slices.ContainsFunc(r.Tokens, func(other keeperapi.TokenSet) bool { return other.Name == b.Name || other.Hash == b.Hash }) {
			return refuse(keeperapi.CodeRollout, "rollout %s changes the token %s: wait for it, or pushctl knob rollout abort %[1]s", r.ID, b.Name)
		}
	}
	if s.tokens[b.Name] != nil || s.hashes[b.Hash] != nil {
		return refuse(keeperapi.CodeExists, "a token with that name or secret already exists: remove it first, or create another")
	}
	if len(s.tokens) >= s.limits.Tokens {
		return refuse(keeperapi.CodeTooMany, "the limit of %d tokens is reached: remove some, or raise tokens_max", len(s.tokens))
	}
	return nil
}

func (s *State) dropToken(t *turn, tok *keeperapi.Token) {
	delete(s.tokens, tok.Name)
	delete(s.hashes, tok.Hash)
	t.tell(keeperapi.Event{Kind: keeperapi.KindTokenRemoved, Value: tok.Name})
	s.revokeCreatedWith(t, tok.Name)
}

// judgeUsed notes when tokens were last used. Nobody watches for it: it makes no
// revision. Those that are gone are passed over.
func (s *State) judgeUsed(c *command, b *keeperapi.TokenUses) (commit, *keeperapi.Error) {
	for _, use := range b.Tokens {
		if len(use.From) > 256 || use.At <= 0 || use.At > keeperapi.TimeMax {
			return nil, refuse(keeperapi.CodeMalformed, "the record of when a token was last used is invalid: check whether the Raft log is corrupt")
		}
	}
	return func(*turn) keeperapi.Result {
		for name, use := range b.Tokens {
			if old := s.tokens[name]; old != nil && (old.Used == nil || old.Used.At < use.At) {
				tok := *old // which snapshots may hold
				tok.Used = &use
				s.tokens[name], s.hashes[tok.Hash] = &tok, &tok
			}
		}
		return keeperapi.Result{}
	}, nil
}

// NodeTokens returns the tokens as nodes hold them, and a number that grows when
// others do.
func (s *State) NodeTokens() (tokens []keeperapi.Token, revision uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, name := range slices.Sorted(maps.Keys(s.tokens)) {
		t := *s.tokens[name]
		t.Who, t.Used = "", nil
		tokens = append(tokens, t)
	}
	return append(tokens, s.hostsTokens()...), s.opened
}

// hostsTokens returns a keeperapi.HostsToken for each secret that the nodes accept.
func (s *State) hostsTokens() (tokens []keeperapi.Token) {
	t := s.currentTrust()
	if t.Settings == nil {
		return nil
	}
	for _, secret := range append([]string{t.Secret.Current}, t.Secret.Others()...) {
		tokens = append(tokens, keeperapi.Token{Name: keeperapi.HostsTokenName, Role: keeperapi.RoleRead, Hash: keeperapi.HashToken(keeperapi.HostsToken(secret))})
	}
	return tokens
}

// Tokens returns all tokens by name.
func (s *State) Tokens() []keeperapi.Token {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var out []keeperapi.Token
	for _, name := range slices.Sorted(maps.Keys(s.tokens)) {
		out = append(out, *s.tokens[name])
	}
	return out
}

// TokenByHash finds the token of a secret by its SHA-256 in hexadecimal
// digits. The caller looks at Expires.
func (s *State) TokenByHash(hash string) (tok keeperapi.Token, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if p := s.hashes[hash]; p != nil {
		return *p, true
	}
	for _, t := range s.hostsTokens() {
		if t.Hash == hash {
			return t, true
		}
	}
	return tok, false
}

func checkLimits(b *keeperapi.Limits) *keeperapi.Error {
	for _, n := range []int{b.History, b.Audit, b.IDs, b.Events, b.Rollouts, b.Nodes, b.Values, b.Tokens} {
		if n < 1 || n > 10_000_000 {
			return refuse(keeperapi.CodeRange, "a limit of %d is out of range: each limit must be between 1 and 10000000", n)
		}
	}
	if b.ForgetMS < 1000 || b.ForgetMS > forMax {
		return refuse(keeperapi.CodeRange, "a delay of %d ms before dead nodes are forgotten is out of range: use 1 s to 10 years", b.ForgetMS)
	}
	return nil
}

func (s *State) judgeLimits(_ *command, b *keeperapi.Limits) (commit, *keeperapi.Error) {
	if no := checkLimits(b); no != nil {
		return nil, no
	}
	return func(t *turn) keeperapi.Result {
		t.what = "set limits"
		s.limits = *b
		s.trim()
		t.tell(keeperapi.Event{Kind: keeperapi.KindLimits})
		return keeperapi.Result{}
	}, nil
}

// trim makes what is remembered fit the limits. Nodes, values and tokens above
// theirs stay; no more are taken.
func (s *State) trim() {
	for _, h := range s.history {
		h.trim(s.limits.History)
	}
	s.audit = keepLast(s.audit, s.limits.Audit)
	s.forgetAnswers()
	s.forgetRollouts()
	s.ring.trim(s.limits.Events)
}

// Limits returns the bounds in force.
func (s *State) Limits() keeperapi.Limits {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.limits
}

// judgeFreeze holds a knob or all of them still, or lets go.
func (s *State) judgeFreeze(c *command, b *keeperapi.FreezeSet) (commit, *keeperapi.Error) {
	if b.Off {
		if s.freezes[b.Knob] == nil {
			return nil, refuseKnob(keeperapi.CodeFrozen, shortened(b.Knob), "%s is not frozen: see pushctl knob list", shortened(b.Knob))
		}
		return func(t *turn) keeperapi.Result {
			t.what = "thaw " + b.Knob
			delete(s.freezes, b.Knob)
			t.tell(keeperapi.Event{Kind: keeperapi.KindThaw, Knob: b.Knob})
			return keeperapi.Result{}
		}, nil
	}
	if b.Knob != keeperapi.AllKnobs && !s.known(b.Knob) {
		return nil, refuseKnob(keeperapi.CodeUnknownKnob, shortened(b.Knob), "no node declares a knob %q: see pushctl knob list", shortened(b.Knob))
	}
	if strings.TrimSpace(c.Why) == "" {
		return nil, refuseKnob(keeperapi.CodeReason, b.Knob, "a freeze needs a reason: add --why TEXT")
	}
	if f := s.freezes[b.Knob]; f != nil {
		return nil, refuseKnob(keeperapi.CodeExists, b.Knob, "%s is already frozen by %s: %s; contact them, or thaw the knob first", b.Knob, cmp.Or(f.Who, "somebody"), f.Why)
	}
	return func(t *turn) keeperapi.Result {
		t.what = "freeze " + b.Knob
		s.freezes[b.Knob] = &keeperapi.Freeze{Knob: b.Knob, Who: t.Who, At: t.At, Why: t.Why, From: t.From}
		t.tell(keeperapi.Event{Kind: keeperapi.KindFreeze, Knob: b.Knob})
		return keeperapi.Result{}
	}, nil
}

// known tells whether a node declares the knob.
func (s *State) known(knob string) bool {
	for _, sc := range s.schemas {
		if sc.knobs[knob] != nil {
			return true
		}
	}
	return false
}

// frozen returns the freeze that holds the knob, or nil.
func (s *State) frozen(knob string) *keeperapi.Freeze {
	f := s.freezes[knob]
	if f == nil {
		f = s.freezes[keeperapi.AllKnobs]
	}
	if f == nil {
		return nil
	}
	c := *f
	return &c
}

// Freezes returns what is held still, by name.
func (s *State) Freezes() []keeperapi.Freeze {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var out []keeperapi.Freeze
	for _, name := range slices.Sorted(maps.Keys(s.freezes)) {
		out = append(out, *s.freezes[name])
	}
	return out
}
