package distributed

import (
	"errors"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

// upgradeSecret reads the item "token_secret", from the keepers or from the disk. Release 0.3.0 also stored ambiguous
// texts, such as two lines. No current document of this item has the same keys, so they cannot be rewritten.
func upgradeSecret(content []byte) ([]auth.Key, error) {
	keys, err := auth.ParseSecret(content)
	if errors.Is(err, textfile.ErrAmbiguous) {
		return auth.SecretKeys(content)
	}
	return keys, err
}
