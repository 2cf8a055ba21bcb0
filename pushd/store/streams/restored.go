package streams

import (
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// A restore appends its messages to the stream, so no position is ever used twice. The stream's metadata and a header
// of each message lead from a position before the restore to one after it.
const (
	MetaRestored   = "pushfleet.restored"
	RestoredFormat = "after %d up to %d"
	HeaderRestored = "Push-Restored"
	originFormat   = "%x %x %x"
)

// RestoredSpan is where the latest restore has put its messages. It is zero without a restore.
type RestoredSpan struct{ After, Upto uint64 }

// RestoredOf reads the span from the metadata of the message stream.
func RestoredOf(info *jetstream.StreamInfo) (s RestoredSpan) {
	if _, err := fmt.Sscanf(info.Config.Metadata[MetaRestored], RestoredFormat, &s.After, &s.Upto); err != nil {
		return RestoredSpan{}
	}
	return s
}

// Origin is the header of a restored message; see storebackup.Record.
type Origin struct {
	Seq, ID uint64
	Time    int64
}

// Header encodes the origin.
func (o Origin) Header() nats.Header {
	return nats.Header{HeaderRestored: {fmt.Sprintf(originFormat, o.Seq, o.ID, o.Time)}}
}

// OriginOf decodes the header of a message. It is false if the message was not restored.
func OriginOf(h nats.Header) (o Origin, ok bool) {
	v := h[HeaderRestored]
	if len(v) == 0 {
		return o, false
	}
	_, err := fmt.Sscanf(v[0], originFormat, &o.Seq, &o.ID, &o.Time)
	return o, err == nil
}

// FirstStored returns the original time of a restored message, and recordTime for any other message.
func FirstStored(h nats.Header, recordTime time.Time) time.Time {
	if origin, restored := OriginOf(h); restored && origin.Time > 0 {
		return time.Unix(0, origin.Time)
	}
	return recordTime
}

// Replaces reports whether a position is from before the restore.
func (s RestoredSpan) Replaces(position uint64) bool {
	return position > store.CameFirst && position <= s.After
}
