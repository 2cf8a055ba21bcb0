package distributed

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// reloadEvery is how often Watch reads the files.
const reloadEvery = time.Second

// Files are the paths of the node's own sources of items. Each may be empty.
type Files struct {
	Pairs    []tlsfile.Pair // certificates
	ClientCA string         // client_ca

	KeySet, Ed25519Key, RS256Key string // token_keys
	Secret                       string // token_secret
	KeySetURL                    bool   // the verifier fetches the key set instead

	Pusher string   // pusher
	Apps   []string // the applications that the file Pusher may have
}

// Open loads the files for the first time; then they must be good.
func (i *Items) Open() error {
	var all []error
	for _, s := range i.sources {
		all = append(all, s.open())
	}
	return errors.Join(all...)
}

// Refused returns why the first refused file is not in effect, or nil. It skips the files of some items.
func (i *Items) Refused(except ...string) error {
	for _, s := range i.sources {
		if failing := s.Failing(); len(failing) > 0 && !slices.Contains(except, s.item()) {
			return failing[0]
		}
	}
	return nil
}

// Watch reloads the files until stop is closed. It logs the clients that a change from any source has cut off.
func (i *Items) Watch(stop <-chan struct{}) {
	last := i.credentials(nil)
	for {
		select {
		case <-stop:
			return
		case <-pulse.After(reloadEvery):
		}
		for _, s := range i.sources {
			s.Reload()
		}
		if !i.changed.Swap(false) {
			continue
		}
		now := i.credentials(nil)
		for _, text := range last.cutOffs(now) {
			i.c.Log.Warn("a change of the configuration cuts off clients", "effect", text)
		}
		last = now
	}
}

func singleFile[E any](path string, parse func([]byte) ([]E, error)) *file[E] {
	if path == "" {
		return &file[E]{}
	}
	return &file[E]{paths: []string{path}, parse: func(contents [][]byte) ([]E, error) { return parse(contents[0]) }}
}

func (f *Files) certificates() *file[tls.Certificate] {
	group := &file[tls.Certificate]{admit: admitCertificates}
	for _, p := range f.Pairs {
		group.paths = append(group.paths, p.Cert, p.Key)
	}
	group.parse = func(contents [][]byte) (all []tls.Certificate, err error) {
		for i, p := range f.Pairs {
			pair, err := tlsfile.ParsePair(p, contents[2*i], contents[2*i+1])
			if err != nil {
				return nil, err
			}
			all = append(all, pair)
		}
		return all, nil
	}
	return group
}

// admitCertificates lets a renewal through if the certificates in use lack their intermediate too, or have expired.
func admitCertificates(_ [][]byte, inUse, next []tls.Certificate) error {
	if tlsfile.CheckIntermediates(nil, inUse) != nil || slices.ContainsFunc(inUse, expired) {
		return nil
	}
	return tlsfile.CheckIntermediates(inUse, next)
}

func expired(c tls.Certificate) bool { return time.Now().After(c.Leaf.NotAfter) }

func parseClientCA(name string) func([]byte) ([]byte, error) {
	return func(text []byte) ([]byte, error) {
		_, err := tlsfile.Roots(name, text)
		return text, err
	}
}

func keyFile(path string, parse func([]byte) ([]auth.Key, error)) *file[auth.Key] {
	return singleFile(path, func(text []byte) ([]auth.Key, error) {
		if len(text) == 0 {
			return nil, fmt.Errorf("key file %s is empty", path)
		}
		keys, err := parse(text)
		if err != nil {
			return nil, fmt.Errorf("keys in %s: %w", path, err)
		}
		return keys, nil
	})
}

func (f *Files) tokenKeys() []*file[auth.Key] {
	return []*file[auth.Key]{keyFile(f.Ed25519Key, auth.ParseEd25519), keyFile(f.RS256Key, auth.ParseRS256), keyFile(f.KeySet, auth.ParseKeySet)}
}

func (f *Files) tokenSecret() *file[auth.Key] {
	secret := keyFile(f.Secret, auth.ParseSecret)
	secret.admit = func(contents [][]byte, _, _ []auth.Key) error {
		if err := textfile.CheckNewSecret(contents[0]); err != nil {
			return fmt.Errorf("keys in %s: %w", f.Secret, err)
		}
		return nil
	}
	return secret
}

func (f *Files) pusher() *file[*pusher.App] {
	return singleFile(f.Pusher, func(content []byte) ([]*pusher.App, error) {
		text, err := textfile.Decode(content)
		if err != nil {
			return nil, fmt.Errorf("%s %w", f.Pusher, err)
		}
		apps, err := pusher.ParseApps(text, f.Apps)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Pusher, err)
		}
		return apps, nil
	})
}

// ReloadTLS reloads the files of the certificates and the client CAs.
func (i *Items) ReloadTLS() {
	i.Certificates.Reload()
	i.ClientCA.Reload()
}

// ReloadKeys reloads the files of the keys for client tokens.
func (i *Items) ReloadKeys() {
	i.TokenKeys.Reload()
	i.TokenSecret.Reload()
}
