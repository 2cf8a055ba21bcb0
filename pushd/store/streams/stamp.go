package streams

import "encoding/binary"

// A stored payload may end with store.Write.Stamp, as one space (0) or tab (1) per bit, lowest bit
// first. A NATS header would make the server and its client parse headers for every message.
const stampLen = 64

const (
	eightSpaces = 0x2020202020202020
	lowBits     = 0x0101010101010101 // of each byte
	spaceToTab  = ' ' ^ '\t'
)

// WithStamp returns a copy of data that CutStamp turns into data and stamp again.
func WithStamp(data []byte, stamp uint64) []byte {
	payload := append(make([]byte, 0, len(data)+stampLen), data...)
	if rest, _ := CutStamp(data); stamp == 0 && len(rest) == len(data) {
		return payload
	}
	for range stampLen {
		payload = append(payload, ' '^byte(stamp&1)*spaceToTab)
		stamp >>= 1
	}
	return payload
}

// CutStamp splits a stored payload. The stamp is 0 if there is none.
func CutStamp(payload []byte) (data []byte, stamp uint64) {
	end := len(payload) - stampLen
	if end < 0 {
		return payload, 0
	}
	for i := 0; i < stampLen; i += 8 {
		tabs := binary.LittleEndian.Uint64(payload[end+i:]) ^ eightSpaces
		bits := tabs & lowBits
		if tabs != bits*spaceToTab {
			return payload, 0
		}
		stamp |= bits * 0x0102040810204080 >> 56 << i // the product has the eight bits in its top byte
	}
	return payload[:end:end], stamp
}
