package push

import "strings"

// ConnID names a connection in the whole fleet, also across a live upgrade. A client puts it together from the
// fields epoch and conn of its hello frame.
type ConnID struct {
	Epoch  string
	Handle Handle
}

// ConnIDMax limits the text of a ConnID, in bytes.
const ConnIDMax = 48

// String returns "EPOCH/CONN", as in mfx2k1ab3c/3.1f20.2.
func (c ConnID) String() string { return string(c.Append(nil)) }

// Append appends what String returns.
func (c ConnID) Append(dst []byte) []byte {
	return c.Handle.Append(append(append(dst, c.Epoch...), '/'))
}

// ParseConnID reads exactly what String writes.
func ParseConnID(s string) (ConnID, bool) {
	epoch, conn, _ := strings.Cut(s, "/")
	h, err := ParseHandle(conn)
	id := ConnID{epoch, h}
	plain := strings.Trim(epoch, "0123456789abcdefghijklmnopqrstuvwxyz") == ""
	return id, err == nil && epoch != "" && plain && len(s) <= ConnIDMax && id.String() == s
}
