package keeperapi

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"syscall"
	"testing"
)

func TestStoppedKeeperDoesNotHideACertificateError(t *testing.T) {
	var untrusted error = &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}
	stopped := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	if first, last := worst(untrusted, stopped), worst(stopped, untrusted); first != untrusted || last != untrusted {
		t.Errorf("got %v and %v", first, last)
	}
}
