package routing

import "errors"

// A record is its kind, followed by the listed values. Numbers are uvarints, names 8 bytes, and a
// text has its length in front. A receiver skips unknown kinds. The kinds M, G, 1, m, o, a and b are retired.
const (
	kindHello       byte = 'H' // see hello
	kindStatus      byte = 'S' // flags, digest of the member list, optionally the members' hashes
	kindAgreed      byte = '5' // the digest that all members have sent to a new node, and the age of its join
	kindSuspect     byte = 'X' // a member that does not respond
	kindMarkers     byte = '2' // see markers.write
	kindBounce      byte = '3' // serial of a publish record, a gateway, whether it is reachable again, indexes of messages
	kindAwait       byte = '7' // serial, then the serial of the publish record whose bounced messages the owner waits for
	kindShared      byte = '6' // serial, partitions whose users may share a connection
	kindFollow      byte = 'F' // serial, then per partition: ID, names, rooms with their users and info
	kindUnfollow    byte = 'U' // serial, partitions
	kindSubscribe   byte = 'B' // serial, names
	kindUnsubscribe byte = 'N' // names
	kindConfirm     byte = 'K' // serial; release 0.9.0 appends more
	kindPublish     byte = 'P' // serial, flags, origin, the entry node's stamp, messages
	kindDeliver     byte = 'D' // the same, with the owner's stamp before the messages
	kindAnswer      byte = 'A' // serial, results, counts, payloads
	kindItemized    byte = 'e' // an answer with the counts of each message before the payloads
	kindIDs         byte = 'I' // triples of a partition, the hash of a message ID, and its age
	kindAttend      byte = 'J' // group, user, whether the user is present, info
	kindRoster      byte = 'L' // group, mode, pairs of a user and info
	kindRecall      byte = 'R' // serial, name, flags, the previous gateway, query
	kindCut         byte = 'C' // serial of a recall
	kindRead        byte = 'W' // serial, query
	kindTurn        byte = 'E' // serial, a failed gateway and its epoch, pairs of an online name and a change
	kindBackup      byte = 'Y' // mode, and the values of that mode
	kindOffer       byte = 'g' // entries for a standby; see Offer
	kindRelieve     byte = 'c' // partitions that have another standby now
	kindFence       byte = 'f' // serial; is answered when the standby has copied the logs of all earlier offers
	kindLocate      byte = 'l' // serial, pairs of a name and a user; see locate.go
	kindOnlyHeld    byte = 'd' // subscribed names that have no receiver on the sender, which is their standby
)

// ErrRecord is returned for a malformed record.
var ErrRecord = errors.New("malformed record from another node")

// Record is a record that Decode has prepared for Node.Receive.
type Record struct {
	kind   byte
	rest   []byte
	batch  *Batch  // of a valid publish or deliver record
	answer *Answer // of a valid answer record
}

// Decode does the work for a record that needs no state, so it may run outside the node's lock. It keeps b.
func Decode(b []byte) Record {
	if len(b) == 0 {
		return Record{}
	}
	record := Record{kind: b[0], rest: b[1:]}
	switch r := newReader(record.rest); record.kind {
	case kindPublish, kindDeliver:
		if batch := readBatch(record.kind, r); !r.Failed() {
			record.batch = &batch
		}
	case kindAnswer, kindItemized:
		if answer := readAnswer(record.kind, r); !r.Failed() {
			record.answer = answer
		}
		record.kind = kindAnswer
	}
	return record
}

// NeedsGateway reports whether a record leads to work on connections or replay buffers. A process
// that has handed those to its successor must leave such a record to the successor.
func NeedsGateway(record []byte) bool {
	switch record[0] {
	case kindHello, kindMarkers, kindPublish, kindDeliver, kindRoster, kindRecall, kindRead, kindLocate:
		return true
	}
	return false
}

// handle passes a record to the part that reads it.
func (n *Node) handle(from *peer, record Record) error {
	if (record.kind == kindPublish || record.kind == kindDeliver) && record.batch == nil || record.kind == kindAnswer && record.answer == nil {
		return ErrRecord
	}
	r := newReader(record.rest)
	switch record.kind {
	case kindHello:
		n.onHello(from, r)
	case kindStatus:
		n.onStatus(from, r)
	case kindAgreed:
		n.statuses.onAgreed(from, r)
	case kindSuspect:
		suspect := n.byName[r.Text()]
		if suspect != nil && suspect != n.self {
			suspect.Link.Probe()
		}
	case kindMarkers:
		n.gateway.onMarkers(from, r)
	case kindBounce:
		n.entry.onBounce(from, r)
	case kindAwait:
		n.entry.onAwait(from, r)
	case kindShared:
		n.sharing.onShared(from, r)
	case kindFollow:
		n.owner.onFollow(from, r)
	case kindUnfollow:
		n.owner.onUnfollow(from, r)
	case kindSubscribe:
		n.owner.onSubscribe(from, r)
	case kindUnsubscribe:
		n.owner.onUnsubscribe(from, r)
	case kindConfirm:
		n.onConfirm(from, r)
	case kindPublish:
		n.owner.onPublish(from, record.batch)
	case kindDeliver:
		n.recalls.noteDelivery(from, record.batch.Messages)
		n.gateway.onDeliver(from, record.batch)
	case kindAnswer:
		n.onAnswer(from, record.answer)
	case kindIDs:
		n.ids.onIDs(r)
	case kindAttend:
		n.owner.onAttend(from, r)
	case kindRoster:
		n.gateway.onRoster(from, r)
	case kindRecall:
		n.owner.onRecall(from, r)
	case kindCut:
		n.recalls.onCut(r)
	case kindTurn:
		n.owner.onTurn(from, r)
	case kindBackup:
		n.backups.onBackup(from, r)
	case kindOffer:
		n.holder.onOffer(from, r)
	case kindRelieve:
		n.holder.onRelieve(from, r)
	case kindFence:
		n.holder.onFence(from, r)
	case kindLocate:
		n.locator.onLocate(from, r)
	case kindOnlyHeld:
		n.owner.onOnlyHeld(from, r)
	case kindRead:
		n.gateway.sendGaps()
		n.host.ReadReplay(Ticket{from: from, serial: r.Uint()}, r.Bytes())
	}
	if r.Failed() {
		return ErrRecord
	}
	return nil
}
