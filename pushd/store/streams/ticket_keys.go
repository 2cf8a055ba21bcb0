package streams

import (
	"crypto/rand"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// MetaTicketKeys lists the keys of the tickets in clients' positions. They belong to the store, so they outlast the
// rotation of the fleet's secret. The name lacks the prefix of the entries that make a read copy start afresh.
const MetaTicketKeys = "ticket_keys"

// ticketKeysMax limits the keys that restores can add.
const ticketKeysMax = 64

// NewTicketKey returns a value for MetaTicketKeys.
func NewTicketKey() string { return strings.ToLower(rand.Text()) }

// TicketKeys returns the keys of a message stream, of which the first signs. It returns nil only if info has not been read yet.
func TicketKeys(info *jetstream.StreamInfo) []string {
	if info == nil || info.Config.Name == "" {
		return nil
	}
	return append([]string{}, strings.Fields(info.Config.Metadata[MetaTicketKeys])...)
}

// JoinTicketKeys returns the value for MetaTicketKeys of a store that also accepts the keys of a backup.
func JoinTicketKeys(own, restored []string) string {
	var keys []string
	for _, key := range slices.Concat(own[:min(1, len(own))], restored, own) {
		if len(keys) < ticketKeysMax && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return strings.Join(keys, " ")
}
