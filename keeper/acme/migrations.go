package acme

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

// migrate returns the item "certificates" in the current format. It runs whenever the leader finds new items, so also
// at its start and after a restore.
//
// The reconciler uses the result at once, and stores it with an ordinary change, which all keepers apply alike. Until
// that succeeds, every leader derives the same result again. So a step must depend only on replicated state.
func migrate(certificates []byte, author string, record configitem.Domains) []byte {
	if author != Author {
		return certificates
	}
	return labelFirst(certificates, record)
}

// labelFirst labels the certificate that a keeper of release 0.4.0 has obtained, which put it first.
func labelFirst(certificates []byte, record configitem.Domains) []byte {
	b := parseBundle(certificates)
	recorded := func(name string) bool { return record.Find(name) != nil }
	if len(b) == 0 || slices.ContainsFunc(b, certificate.managed) || !b[0].hasOnly(recorded) {
		return certificates
	}
	names := b[0].Leaf.DNSNames
	return slices.Concat(labelled(b[0].Certificate, record.Find(names[0]).Directory, names...).comment(), certificates)
}
