// Package identity keeps the files with which a node or keeper belongs to a fleet that was made with
// pushctl init, and renews them.
package identity

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// The files in a Dir.
const (
	KeyFile        = "key.pem"
	CertFile       = "cert.pem"
	CAFile         = "ca.pem"
	TokenFile      = "token"
	SeedFile       = "seed.json"         // of the first keeper, until it has created the fleet
	ItemsFile      = "items.json"        // of the first keeper, until it has set these configuration items
	SettingsFile   = "settings.toml"     // of a new node, until the keepers have sent the item "settings"
	AdoptFile      = "adopt"             // of the first keeper, until it has made a copied Raft log its own
	ReplacedFile   = "replaced"          // see ErrReplaced, ErrRemoved and ErrCopy
	SurvivorFile   = "survivor"          // the address of the only keeper to use, until pushctl recover has finished
	ReturnedFile   = "returned"          // of a keeper that has stopped a lost host, until pushctl recover has reported it
	PassphraseFile = "backup-passphrase" // of a keeper, which gives it to joining hosts with a keeper
	StandbyFile    = "standby"           // of a spare host's keeper, until the host has the keeper's role
	ownAddressFile = "own-address"       // of a gateway; see NoteOwnAddress
	stateFile      = "identity.json"
)

const format = 1

// Dir is the directory of one program's identity.
type Dir string

// Path returns the path of one of its files.
func (d Dir) Path(file string) string { return filepath.Join(string(d), file) }

// State is what a Dir records of the installed keeperapi.Bundle.
type State struct {
	Format   int      `json:"format"`
	Revision uint64   `json:"revision"`
	Keepers  []string `json:"keepers"`
}

// State reads the state.
func (d Dir) State() (s State, err error) {
	text, err := os.ReadFile(d.Path(stateFile))
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err == nil && s.Format > format {
		err = fmt.Errorf("the file has format version %d, but this release supports only up to %d", s.Format, format)
	}
	if err == nil && len(s.Keepers) == 0 {
		err = errors.New("the file lists no keepers")
	}
	if err != nil {
		return s, fmt.Errorf("the identity in %s cannot be read: %w; restore it, or join this host again", d, err)
	}
	return s, nil
}

// Covers reports whether the installed certificate is for an IP address or DNS name.
func (d Dir) Covers(host string) bool {
	text, _ := os.ReadFile(d.Path(CertFile))
	certs, err := pki.Parse(string(text))
	return err == nil && certs[0].VerifyHostname(host) == nil
}

// Advertised returns the host of an address at which a program serves certFile; "" if that is another certificate.
func (d Dir) Advertised(address, certFile string) string {
	host, _, _ := net.SplitHostPort(address)
	if filepath.Clean(certFile) != d.Path(CertFile) {
		return ""
	}
	return strings.ToLower(host)
}

// Install writes a bundle whose certificate matches the directory's key. The state is written last,
// so an interrupted installation is repeated.
func (d Dir) Install(b *keeperapi.Bundle) error {
	key, err := os.ReadFile(d.Path(KeyFile))
	if err != nil {
		return err
	}
	if _, err := tlsfile.ParsePair(tlsfile.Pair{Cert: "the new certificate", Key: d.Path(KeyFile)}, []byte(b.Cert), key); err != nil {
		return err
	}
	if err := pki.CheckTime(b.Cert, time.Now()); err != nil {
		return fmt.Errorf("the new certificate %w, so it was not installed: correct the clock of this host or of the keepers", err)
	}
	return d.write(b, [2]string{CertFile, b.Cert})
}

// write stores a bundle's CA, further files as pairs of name and content, and then the state.
func (d Dir) write(b *keeperapi.Bundle, files ...[2]string) error {
	if _, err := pki.Parse(b.Roots); err != nil || len(b.Keepers) == 0 {
		return errors.Join(errors.New("the keepers' response has no CA certificate or no addresses"), err)
	}
	state, _ := json.Marshal(State{format, b.Revision, b.Keepers}) // texts and numbers always encode
	for _, f := range slices.Concat([][2]string{{CAFile, b.Roots}}, files, [][2]string{{stateFile, string(state) + "\n"}}) {
		if err := durable.WriteFile(d.Path(f[0]), []byte(f[1]), 0o600); err != nil {
			return err
		}
	}
	return nil
}
