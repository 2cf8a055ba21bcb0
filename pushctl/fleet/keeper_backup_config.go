package fleet

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/urfave/cli/v2"
)

// backupFile is the file of pushctl keeper backup.
type backupFile struct {
	keeperapi.Backup
	Config        *keeperapi.SealedDocuments `json:"config,omitempty"`
	ConfigOmitted bool                       `json:"config_omitted,omitempty"` // items were set, and there was no passphrase
}

// readPassphrase also returns the passphrase without decoding, as release 0.3.0 used it, even with an error.
func readPassphrase(c *cli.Context) (passphrase, raw string, err error) {
	text, err := textfile.ReadRaw(c.String("passphrase-file"))
	if err == nil {
		passphrase, err = textfile.Passphrase(text)
	}
	if err != nil {
		err = fmt.Errorf("--passphrase-file: %w", err)
	}
	return passphrase, strings.TrimSpace(string(text)), err
}

// addConfig adds the encrypted documents to a backup, or warns that they are missing.
func (b *backupFile) addConfig(f *app.Fleet, c *cli.Context) error {
	if c.IsSet("passphrase-file") {
		passphrase, _, err := readPassphrase(c)
		if err == nil {
			b.Config, err = f.ExportDocuments(c.Context, passphrase)
		}
		return err
	}
	items, err := f.Config(c.Context, f.Read)
	if err != nil {
		return err
	}
	if b.ConfigOmitted = slices.ContainsFunc(items, func(k keeperapi.KnobInfo) bool { return len(k.Values) > 0 }); b.ConfigOmitted {
		fmt.Fprintln(f.Err, "pushctl: the backup omits the items of pushctl config: add --passphrase-file FILE to include them in encrypted form")
	}
	return nil
}

// uploadConfig gives the keepers the documents to which the backup's values refer.
func (b *backupFile) uploadConfig(f *app.Fleet, c *cli.Context) error {
	switch {
	case b.Config != nil && !c.IsSet("passphrase-file") && !c.Bool("without-config"):
		return errors.New("the backup has encrypted configuration: add --passphrase-file FILE, or --without-config if the passphrase is lost")
	case b.ConfigOmitted, b.Config != nil && c.Bool("without-config"):
		fmt.Fprintln(f.Err, "pushctl: an item of pushctl config is restored only if the keepers still hold its version: check pushctl config get, and set the missing items again")
		return nil
	case b.Config == nil:
		return nil
	}
	passphrase, raw, err := readPassphrase(c)
	documents, wrong := configitem.Open(b.Config, passphrase)
	if wrong != nil {
		// The passphrase reached the keepers as JSON, which replaces each byte that is not UTF-8.
		documents, wrong = configitem.Open(b.Config, string([]rune(raw)))
	}
	if wrong != nil {
		return cmp.Or(err, wrong)
	}
	for _, d := range documents {
		if _, err := f.PutDocument(c.Context, keeperapi.DocumentRequest{Document: d}); err != nil {
			return err
		}
	}
	return nil
}
