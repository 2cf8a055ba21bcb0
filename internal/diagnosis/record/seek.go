package record

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"io/fs"
)

// firstMax is how much of a file is read to find its first record, in bytes:
// the longest schema and more.
const firstMax = frameMax + 64<<10

// firstAt is the time of a file's first record or mark, 0 if none can be read.
func firstAt(fsys fs.FS, name string, buf *bytes.Buffer) int64 {
	f, err := fsys.Open(name)
	if err != nil {
		return 0
	}
	defer f.Close()
	buf.Reset()
	for most := int64(32 << 10); ; most = firstMax {
		if _, err := buf.ReadFrom(io.LimitReader(f, most-int64(buf.Len()))); err != nil {
			return 0
		}
		if at := firstTime(buf.Bytes()); at != 0 || most == firstMax {
			return at
		}
	}
}

// firstTime is the time of the first record that stands by itself, or of a
// mark before it.
func firstTime(text []byte) int64 {
	for at := 0; at < len(text); {
		kind, payload, size, err := cutFrame(text[at:])
		if err != nil {
			at++ // damage: look for the next frame
			continue
		}
		at += size
		switch kind {
		case frameMark:
			var m Mark
			if json.Unmarshal(payload, &m) == nil && m.At != 0 {
				return m.At
			}
		case frameKey:
			if v, n := binary.Varint(payload); n > 0 {
				return v
			}
		}
	}
	return 0
}
