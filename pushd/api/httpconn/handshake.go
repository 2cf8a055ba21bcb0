package httpconn

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
)

// handshakeReader reports the result of the TLS handshake, which the first read performs.
type handshakeReader struct {
	*tls.Conn
	report func(net.Addr, error) // nil once it was called
}

// handshake returns io.ErrUnexpectedEOF for every client that gives up after the server's hello without an alert, as
// many libraries do when they reject the certificate.
func (h *handshakeReader) handshake() error {
	err := h.Handshake()
	op, isNetwork := errors.AsType[*net.OpError](err)
	if (errors.Is(err, io.EOF) || isNetwork && op.Op != "remote error") && h.ConnectionState().CipherSuite != 0 {
		return fmt.Errorf("the caller gave up the handshake: %w", io.ErrUnexpectedEOF)
	}
	return err
}

func (h *handshakeReader) Read(b []byte) (int, error) {
	if h.report != nil {
		h.report(h.RemoteAddr(), h.handshake())
		h.report = nil
	}
	return h.Conn.Read(b)
}
