package httpconn

import (
	"crypto/tls"
	"net"
)

// handshakeReader reports the result of the TLS handshake, which the first read performs.
type handshakeReader struct {
	*tls.Conn
	report func(net.Addr, error) // nil once it was called
}

func (h *handshakeReader) Read(b []byte) (int, error) {
	if h.report != nil {
		h.report(h.RemoteAddr(), h.Handshake())
		h.report = nil
	}
	return h.Conn.Read(b)
}
