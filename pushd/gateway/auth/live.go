package auth

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
)

// JWTOptions name the claims that a token must carry. The keys come from a URL, UseKeys and UseSecret.
type JWTOptions struct {
	URL       string   // of a JSON Web Key Set; "" = none
	KeySet    bool     // auth.jwt.keys is set, to a URL or a file
	Saved     string   // file for the last good keys of the URL
	Audience  string   // aud must hold it; empty = any, but with KeySet only tokens without aud
	Audiences []string // further names, of which aud may hold one instead
	Claims    []string // NAME=CLAIM reads sub, groups, binds, logins or sid from another claim; NAME= ignores it
	Issuer    string   // iss must be it; empty = any
	Leeway    time.Duration
	// LifetimeMax returns how long after its iat a token is accepted. If it is nil, there is no limit.
	LifetimeMax func() time.Duration
	// KeysRemoved is told how many keys are no longer in force. It must not wait, and may be nil.
	KeysRemoved func(n int)
	Shadow      bool // obey teewire.KeyClaim

	// Refresh is called before a token is refused, because its key may just have arrived. It may be nil.
	Refresh func()
	Client  *http.Client     // nil = one that trusts the system's roots
	Log     *slog.Logger     // nil = none
	Now     func() time.Time // nil = time.Now
}

// How often a URL is asked: as a rule, after a failure, and for a token whose key
// is not known.
const (
	askEvery = 5 * time.Minute
	askAgain = 30 * time.Second
	askLeast = 2 * time.Second // with the request, this must fit into the 5 s for which a login waits for its key
	askWait  = 5 * time.Second // for the answer
	setMax   = 1 << 20         // bytes of it
)

// JWT verifies tokens with keys that can change. While the URL has no good keys, its old ones stay in use.
type JWT struct {
	JWTOptions
	keys      atomic.Pointer[[]Key]
	audiences []string
	mapping   claimMapping

	signatures signatures
	usage      usage
	withoutIAT withoutIAT
	specimens  sync.Map // *specimen by kind of key

	mu          sync.Mutex // never held while the URL is asked
	set, secret []Key
	remote      *source     // nil: no URL
	urlReplaced atomic.Bool // see UseKeys

	told   atomic.Int64  // ns: when the URL was asked for the keys that it has told last
	wanted chan struct{} // a token came whose key is not known
}

// source is a URL, as it was when it was last good.
type source struct {
	name    string
	data    []byte
	keys    []Key
	problem string // of the last request
}

// NewJWT reads the saved keys of the URL. Only Watch asks the URL.
func NewJWT(o JWTOptions) (*JWT, error) {
	if o.Refresh == nil {
		o.Refresh = func() {}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	v := &JWT{JWTOptions: o, wanted: make(chan struct{}, 1)}
	v.signatures.secret = keyed.New()
	v.audiences = slices.DeleteFunc(append([]string{o.Audience}, o.Audiences...), func(name string) bool { return name == "" })
	var err error
	v.mapping, err = parseClaimMapping(o.Claims)
	if o.URL != "" {
		err = errors.Join(err, v.open(o.URL))
	}
	v.use()
	return v, err
}

// UseKeys replaces the keys of the last call. With replaceURL, they also take the place of the URL's keys.
func (v *JWT) UseKeys(set []Key, replaceURL bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.set = set
	v.urlReplaced.Store(replaceURL)
	v.use()
}

// UseSecret replaces the shared secret.
func (v *JWT) UseSecret(secret []Key) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.secret = secret
	v.use()
}

// read takes over what the URL holds now, if it is good.
func (s *source) read(data []byte, err error) (changed bool, _ error) {
	if err != nil || s.data != nil && bytes.Equal(data, s.data) {
		return false, err
	}
	keys, err := parsePublicJWKS(data)
	if err != nil {
		return false, fmt.Errorf("keys in %s: %w", s.name, err)
	}
	s.data, s.keys = data, keys
	return true, nil
}

// update is read, and tells of it: once of the same trouble.
func (v *JWT) update(s *source, data []byte, err error) (changed bool) {
	changed, err = s.read(data, err)
	before := s.problem
	s.problem = ""
	if err != nil {
		s.problem = err.Error()
	}
	switch {
	case err != nil && before != s.problem:
		v.Log.Error("cannot load the new token keys; keeping the old keys", "from", s.name, "err", err)
	case changed || before != "" && err == nil:
		v.Log.Info("token keys loaded", "from", s.name, "keys", len(s.keys))
	}
	return changed
}

func (v *JWT) usesURL() bool { return v.remote != nil && !v.urlReplaced.Load() }

// use puts all keys in force.
func (v *JWT) use() {
	all := slices.Concat(v.secret, v.set)
	if v.usesURL() {
		all = append(all, v.remote.keys...)
	}
	for i := range all {
		all[i].fingerprint = fingerprintOf(all[i].of)
	}
	removed := map[KeyID]bool{}
	for _, k := range *cmp.Or(v.keys.Swap(&all), new([]Key)) {
		if !v.HasKey(k.fingerprint) {
			removed[k.fingerprint] = true
		}
	}
	if len(removed) > 0 && v.KeysRemoved != nil {
		v.KeysRemoved(len(removed))
	}
}

// HasKey reports whether a key is in force.
func (v *JWT) HasKey(id KeyID) bool {
	return slices.ContainsFunc(*v.keys.Load(), func(k Key) bool { return k.fingerprint == id })
}

// State returns the number of keys in force, and why the last request to the URL failed, if it did.
func (v *JWT) State() (keys int, failing []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.usesURL() && v.remote.problem != "" {
		failing = append(failing, v.remote.problem)
	}
	return len(*v.keys.Load()), failing
}

// signed looks for the key that a token is signed with. One that is not known may
// just have come: files are looked at before a token is refused, and the URL is
// asked after the token was first seen, which is so long ago.
func (v *JWT) signed(t token, waited time.Duration) (KeyID, error) {
	for {
		keys := v.keys.Load()
		key, known, err := v.check(keys, t)
		if err == nil {
			return key, nil
		}
		v.Refresh()
		later := !known && public(t.alg) && v.asks(waited)
		if v.keys.Load() != keys {
			continue
		}
		if later {
			return 0, errLater
		}
		return 0, err
	}
}

var errLater = refuse(CodeKeys, "the server is fetching its signing keys: try again in a few seconds")

// find returns the key that has signed the token, and whether its kid is known.
func (v *JWT) find(keys []Key, t token) (_ KeyID, known bool, _ error) {
	alg, err, tried := algorithm(t.alg), refuse(CodeAlgorithm, "the token is signed with an algorithm (alg) that this server has no key for"), 0
	for i := range keys {
		k := &keys[i]
		same := k.id == t.kid && t.kid != ""
		known = known || same
		if !slices.Contains(k.algs, alg) {
			continue
		}
		if err.Code == CodeAlgorithm {
			err = refuse(CodeSignature, "the token's key ID (kid) does not match any key of this server")
		}
		if t.kid == "" && k.id != "" {
			if tried++; tried > triedMax {
				return 0, true, refuse(CodeSignature, "the token has no key ID (kid), and this server has too many keys to try them all")
			}
		}
		if same || k.id == "" || t.kid == "" {
			if k.signed(alg, t.text, t.signature) {
				v.usage.key.Store(k)
				return k.fingerprint, true, nil
			}
			err = refuse(CodeSignature, "the token is not signed by a key of this server")
		}
	}
	return 0, known, err
}

// public tells whether a URL may tell a key of the algorithm.
func public(alg string) bool {
	return slices.Contains(rsaAlgs, alg) || slices.Contains([]string{"ES256", "ES384", "ES512", "EdDSA"}, algorithm(alg))
}

// asks tells whether the URL is still to be asked for a token that came so long
// ago, and has it asked.
func (v *JWT) asks(waited time.Duration) bool {
	if !v.usesURL() || v.Now().Add(-waited).UnixNano() <= v.told.Load() {
		return false
	}
	select {
	case v.wanted <- struct{}{}:
	default:
	}
	return true
}

// Watch keeps the keys as they are at the URL until stop is closed.
func (v *JWT) Watch(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-stop; cancel() }() // ends with Watch
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var asked time.Time
	for wanted := false; ctx.Err() == nil; {
		if v.usesURL() && v.Now().Sub(asked) >= v.pause(wanted) {
			asked, wanted = v.Now(), false
			v.fetch(ctx)
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		case <-v.wanted:
			wanted = true
		}
	}
}

// pause is the time from one question to the next.
func (v *JWT) pause(wanted bool) time.Duration {
	switch {
	case wanted:
		return askLeast
	case v.remote.problem != "": // written by Watch only
		return askAgain
	}
	return askEvery
}

// open checks the URL and takes the keys that it last told.
func (v *JWT) open(address string) error {
	if err := checkURL(address); err != nil {
		return err
	}
	if v.Client == nil {
		v.Client = &http.Client{}
	}
	c := *v.Client
	c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	v.Client = &c
	v.remote = &source{name: address}
	var old saved
	if data, err := textfile.ReadRaw(v.Saved); v.Saved != "" && err == nil && json.Unmarshal(data, &old) == nil && old.URL == address {
		_, _ = v.remote.read(old.Set, nil) // the URL is asked anyway
	}
	return nil
}

// saved is the file of the last good keys.
type saved struct {
	Format int             `json:"format"` // 1
	URL    string          `json:"url"`
	Set    json.RawMessage `json:"set"`
}

// parsePublicJWKS leaves out shared secrets: what a URL tells is none.
func parsePublicJWKS(b []byte) ([]Key, error) {
	keys, err := parseJWKS(b)
	for _, k := range keys {
		if k.algs[0] == "HS256" {
			return nil, errors.New("the key set publishes a shared secret (kty oct) that anyone can read: remove it, and create a new secret")
		}
	}
	return keys, err
}

func (v *JWT) fetch(ctx context.Context) {
	began := v.Now()
	data, err := v.getKeys(ctx)
	if ctx.Err() != nil {
		return
	}
	v.mu.Lock()
	changed := v.update(v.remote, data, err)
	if changed {
		v.use()
	}
	v.mu.Unlock()
	if v.remote.problem == "" {
		v.told.Store(began.UnixNano()) // after the new keys are in force, see signed
	}
	if changed && v.Saved != "" {
		if err := v.save(data); err != nil {
			v.Log.Warn("cannot save the token keys; after a restart, the node has no keys until it can fetch them from their URL", "err", err)
		}
	}
}

func (v *JWT) get(ctx context.Context, address string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	answer, err := v.Client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if to := answer.Header.Get("Location"); answer.StatusCode/100 == 3 && to != "" {
		return nil, fmt.Errorf("%s redirects to %q: if that is correct, use that URL in auth.jwt.keys", address, to)
	}
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responded with %s", address, answer.Status)
	}
	data, err := io.ReadAll(io.LimitReader(answer.Body, setMax+1))
	if len(data) > setMax {
		return nil, fmt.Errorf("%s returned more than 1 MiB", address)
	}
	return data, err
}

func (v *JWT) save(set []byte) error {
	data, err := json.Marshal(saved{1, v.remote.name, set})
	if err == nil {
		err = os.MkdirAll(filepath.Dir(v.Saved), 0o750)
	}
	if err == nil {
		err = durable.WriteFile(v.Saved, data, 0o600)
	}
	return err
}
