package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// metaFleet is the metadata key of the message stream that lists the identities of the fleet which
// owns all streams in the NATS account, separated by spaces. A fleet has several identities because
// each may change while the others stay.
const metaFleet = "pushfleet.fleet"

// identitiesMax limits that list; the oldest identities leave it first.
const identitiesMax = 16

// ErrForeign reports that the streams in an external NATS belong to another fleet.
var ErrForeign = errors.New("the streams in this NATS account belong to another fleet")

// Admit returns nil if a fleet with these identities can keep its messages on the external NATS
// server behind conn. It changes nothing there. Call it before any other use of the streams.
func Admit(ctx context.Context, conn *nats.Conn, fleet []string) error {
	if !conn.IsConnected() {
		return streams.ErrDisconnected
	}
	if err := checkVersion(conn.ConnectedServerVersion()); err != nil {
		return err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	s, err := js.Stream(ctx, streams.Messages)
	switch {
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, jetstream.ErrJetStreamNotEnabled), errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount):
		return errors.New("the NATS server has no JetStream for this account: enable JetStream there, or run the nodes without --inbox")
	case err != nil && !errors.Is(err, jetstream.ErrStreamNotFound):
		return fmt.Errorf("JetStream is not responding: check the NATS servers and the permissions of the NATS user: %w", err)
	case len(fleet) == 0:
		return errors.New("the node has never reached a keeper and cannot tell whether the streams in NATS belong to its fleet: check --keeper, or set --fleet-name")
	case err != nil:
		return nil
	}
	_, err = withFleet(s.CachedInfo(), fleet)
	return err
}

// checkVersion refuses servers without batched direct reads, which accept messages that no node can read.
func checkVersion(version string) error {
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err == nil && (major < 2 || major == 2 && minor < 11) {
		return fmt.Errorf("the NATS server has version %s, and stored messages need 2.11 or later: upgrade the server", version)
	}
	return nil
}

// withFleet returns the stream's identities with those of fleet added, or ErrForeign. A stream
// without identities was created by an earlier release and goes to the first fleet that opens it.
func withFleet(info *jetstream.StreamInfo, fleet []string) (string, error) {
	owners := strings.Fields(info.Config.Metadata[metaFleet])
	added := slices.DeleteFunc(slices.Clone(fleet), func(id string) bool { return slices.Contains(owners, id) })
	if len(owners) > 0 && len(added) == len(fleet) {
		return "", fmt.Errorf("%w (%s): give each fleet a NATS account of its own; if they are this fleet's streams, start its nodes with --fleet-name %[2]s", ErrForeign, owners[0])
	}
	owners = append(owners, added...)
	return strings.Join(owners[max(0, len(owners)-identitiesMax):], " "), nil
}

// claim records this fleet's identities in the message stream of an external NATS.
func (p *Provisioner) claim(ctx context.Context, info *jetstream.StreamInfo) (*jetstream.StreamInfo, error) {
	if !p.client.External {
		return info, nil
	}
	owners, err := withFleet(info, p.config.Fleet())
	if err != nil {
		p.config.Evicted()
		return nil, err
	}
	if owners == info.Config.Metadata[metaFleet] {
		return info, nil
	}
	c := info.Config
	c.Metadata = streams.WithEntry(c.Metadata, metaFleet, owners)
	claimed, err := p.replace(ctx, info, c)
	if natsformat.LacksSpace(err) { // a server that has reserved too much refuses every update, but still stores
		return info, nil
	}
	return claimed, err
}
