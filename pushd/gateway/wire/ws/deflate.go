package ws

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"hash/maphash"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Neither side keeps a compression context between messages, so a connection needs no memory for it.
const deflateResponse = "Sec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover; client_no_context_takeover\r\n\r\n"

// AcceptDeflate adds permessage-deflate to a 101 response that ends at the end of dst.
func AcceptDeflate(dst []byte) []byte { return append(dst[:len(dst)-len("\r\n")], deflateResponse...) }

const (
	// deflateMin is the shortest tail that is compressed. It and the level are constants, because
	// a partly written frame is encoded again and must come out the same.
	deflateMin = 256
	// storedHeader is the size of the header of an uncompressed deflate block.
	storedHeader = 5
	// flushMarker ends a flushed deflate stream, and is left out of a frame (RFC 7692 section 7.2.1).
	flushMarker = "\x00\x00\xff\xff"

	cacheEntries  = 256
	cacheBytesMax = 4 << 20
)

// Deflater encodes the compressed data frames of one loop. A frame is an uncompressed block with the
// connection's own head, followed by the compressed tail. Recent tails are cached, so a message to
// many connections is compressed once. The zero value is ready.
type Deflater struct {
	writer *flate.Writer
	buf    bytes.Buffer
	seed   maphash.Seed
	cache  *[cacheEntries]deflated
	bytes  int       // in cache
	last   *deflated // the entry that was used last
}

// deflated is a tail and its compressed form, which is nil if compression saves nothing.
type deflated struct{ plain, compressed []byte }

// Head is codec.Head for a connection with permessage-deflate. It replaces f.Tail if it compresses
// the frame. The new tail stays valid.
func (d *Deflater) Head(codec wire.Codec, dst []byte, f *wire.Frame) ([]byte, string) {
	start := len(dst)
	dst, foot := codec.Head(dst, f)
	if len(f.Tail) < deflateMin || foot != "" {
		return dst, foot
	}
	compressed := d.lookup(f.Tail)
	if compressed == nil {
		return dst, foot
	}
	oldHeader := 4
	if dst[start+1] == 127 {
		oldHeader = 10
	}
	own := len(dst) - start - oldHeader
	header := appendHeader(make([]byte, 0, HeaderMax+storedHeader), rsv1|opText, storedHeader+own+len(compressed))
	header = binary.LittleEndian.AppendUint16(append(header, 0), uint16(own))
	header = binary.LittleEndian.AppendUint16(header, ^uint16(own))
	f.Tail = compressed
	return slices.Replace(dst, start, start+oldHeader, header...), ""
}

// lookup returns the compressed form of a tail, or nil if that is no shorter.
func (d *Deflater) lookup(tail []byte) []byte {
	if d.last != nil && bytes.Equal(d.last.plain, tail) {
		return d.last.compressed
	}
	if d.writer == nil {
		d.writer, _ = flate.NewWriter(&d.buf, flate.BestSpeed) // the level is valid
		d.seed = maphash.MakeSeed()
	}
	if d.cache == nil || d.bytes > cacheBytesMax {
		d.cache, d.bytes = new([cacheEntries]deflated), 0
	}
	e := &d.cache[maphash.Bytes(d.seed, tail)%cacheEntries]
	if !bytes.Equal(e.plain, tail) {
		d.bytes -= len(e.plain) + len(e.compressed)
		*e = deflated{plain: bytes.Clone(tail), compressed: d.compress(tail)}
		d.bytes += len(e.plain) + len(e.compressed)
	}
	d.last = e
	return e.compressed
}

func (d *Deflater) compress(tail []byte) []byte {
	d.buf.Reset()
	d.writer.Reset(&d.buf)
	_, _ = d.writer.Write(tail) // a bytes.Buffer does not fail
	_ = d.writer.Flush()
	compressed := bytes.TrimSuffix(d.buf.Bytes(), []byte(flushMarker))
	if storedHeader+len(compressed) >= len(tail) {
		return nil
	}
	return bytes.Clone(compressed)
}
