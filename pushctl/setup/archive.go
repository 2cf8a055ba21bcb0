package setup

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"filippo.io/age"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
)

const (
	archiveFormat        = 3
	formatWithLastValues = 4 // only a backup that has some, so that release 0.9.0 reads the others

	passphraseMin = 16        // bytes
	scryptCost    = 16        // 64 MiB, which a small host can spare
	manifestMax   = 512 << 20 // bytes
)

// manifest starts a fleet's backup, which is an age file. The store's backup follows its JSON directly.
type manifest struct {
	Format   int                   `json:"format"`
	Fleet    keeperapi.FleetExport `json:"fleet"`
	Files    map[string][]byte     `json:"files"` // of /etc/pushd
	HasStore bool                  `json:"has_store"`
	// Regions has the region of each shard whose nodes are all in one; "" is the main shard.
	Regions map[string]string `json:"regions,omitempty"`
	// WithoutCA marks a fleet that was not created with pushctl init.
	WithoutCA bool `json:"without_ca,omitempty"`
	// Revocations has the lines of a node's record of revocations.
	Revocations string `json:"revocations,omitempty"`
	// LastValues has the last values of the groups with retain = "stored".
	LastValues string `json:"last_values,omitempty"`
}

// writeArchive verifies the store's backup while it copies it.
func writeArchive(to io.Writer, passphrase string, m *manifest, store io.Reader) error {
	recipient, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return err
	}
	recipient.SetWorkFactor(scryptCost)
	w, err := age.Encrypt(to, recipient)
	if err != nil {
		return err
	}
	text, err := json.Marshal(m)
	if len(text) > manifestMax {
		return fmt.Errorf("the keepers' state and the revocations need %d MiB, and a backup holds %d MiB of them: lower tokens.lifetime_max, so that revocations expire sooner", len(text)>>20+1, manifestMax>>20)
	}
	if err == nil {
		_, err = w.Write(text)
	}
	if err == nil {
		err = m.verify(io.TeeReader(store, w))
	}
	if err != nil {
		return err
	}
	return w.Close()
}

// verify reads all that follows the manifest.
func (m *manifest) verify(store io.Reader) (err error) {
	if m.HasStore {
		_, _, err = storebackup.Read(store, func(*storebackup.Header, *storebackup.Record) error { return nil })
	}
	if err == nil {
		_, err = io.Copy(io.Discard, store)
	}
	return err
}

// readArchive calls use with the manifest and the store's backup.
func readArchive(file, passphrase string, use func(*manifest, io.Reader) error) (*manifest, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	key, err := age.NewScryptIdentity(passphrase)
	if err != nil {
		return nil, err
	}
	r, err := age.Decrypt(bufio.NewReader(f), key)
	if _, wrong := errors.AsType[*age.NoIdentityMatchError](err); wrong {
		return nil, errors.New("the passphrase is wrong")
	}
	if err != nil {
		return nil, errors.New("the file is truncated, or was not written by pushctl backup")
	}
	return readDecrypted(r, use)
}

func readDecrypted(r io.Reader, use func(*manifest, io.Reader) error) (*manifest, error) {
	m, decoder := &manifest{}, json.NewDecoder(io.LimitReader(r, manifestMax))
	if err := decoder.Decode(m); err != nil {
		return nil, fmt.Errorf("the file is truncated or damaged: %w", err)
	}
	if m.Format < 1 || m.Format > formatWithLastValues {
		return nil, fmt.Errorf("the file has format version %d, but this pushctl reads up to version %d", m.Format, formatWithLastValues)
	}
	m.upgrade()
	return m, use(m, io.MultiReader(decoder.Buffered(), r))
}
