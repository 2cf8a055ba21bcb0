package store

import (
	"encoding/json"
	"os"
)

// Adopt makes the state of any stopped member that of a new cluster, whose only member is cfg.ID at cfg.Advertise.
// It can be repeated. Like Recover, it uses up cfg.Machine.
func Adopt(cfg Config) error {
	ident := &identity{path: identityFile(cfg.Dir)}
	text, err := os.ReadFile(ident.path)
	if err == nil {
		err = json.Unmarshal(text, &ident.data)
	}
	if err == nil {
		err = ident.change(func(d *identityData) { d.ID = cfg.ID })
	}
	if err == nil {
		_, err = Recover(cfg, []Member{{ID: cfg.ID, Address: cfg.Advertise}}, false)
	}
	return err
}
