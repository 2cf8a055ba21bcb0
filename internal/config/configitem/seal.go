package configitem

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Format 1 is the documents as JSON, under AES-256-GCM with a random nonce and a key from PBKDF2-HMAC-SHA256.
const (
	sealFormat     = 1
	sealIterations = 600_000
	passphraseMin  = 16 // bytes
)

func sealer(passphrase string, salt []byte) (cipher.AEAD, error) {
	key, err := pbkdf2.Key(sha256.New, passphrase, salt, sealIterations, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Seal encrypts documents for a backup.
func Seal(documents []keeperapi.Document, passphrase string) (*keeperapi.SealedDocuments, error) {
	if len(passphrase) < passphraseMin {
		return nil, fmt.Errorf("the passphrase is shorter than %d bytes: create one with openssl rand -hex 32", passphraseMin)
	}
	salt := []byte(rand.Text())
	aead, err := sealer(passphrase, salt)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(documents)
	if err != nil {
		return nil, err
	}
	return &keeperapi.SealedDocuments{Format: sealFormat, Salt: salt, Data: aead.Seal(nil, nil, text, nil)}, nil
}

// Open decrypts the result of Seal.
func Open(s *keeperapi.SealedDocuments, passphrase string) (documents []keeperapi.Document, err error) {
	if s.Format != sealFormat {
		return nil, fmt.Errorf("the configuration in the backup has format version %d, but this pushctl reads version %d: upgrade pushctl", s.Format, sealFormat)
	}
	aead, err := sealer(passphrase, s.Salt)
	if err != nil {
		return nil, err
	}
	text, err := aead.Open(nil, nil, s.Data, nil)
	if err != nil {
		return nil, errors.New("cannot decrypt the configuration in the backup: the passphrase is wrong, or the file is damaged")
	}
	err = json.Unmarshal(text, &documents)
	return documents, err
}
