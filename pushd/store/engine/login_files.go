package engine

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// options reads the files for each connection attempt, by the same rules as the node's other files.
func (l Login) options(log *slog.Logger) (o []nats.Option) {
	if l.Credentials != "" {
		o = append(o, nats.UserJWT(l.userJWT, l.sign))
	}
	if l.CA != "" || l.Cert != "" {
		o = append(o, func(o *nats.Options) error { return l.useTLS(o, log) })
	}
	return o
}

func (l Login) useTLS(o *nats.Options, log *slog.Logger) error {
	files, err := tlsfile.Open(tlsfile.Files{CA: l.CA, Cert: l.Cert, Key: l.Key, NoPair: l.Cert == "", Client: true}, log)
	if err != nil {
		return err
	}
	var certificate nats.TLSCertHandler
	if l.Cert != "" {
		certificate = func() (tls.Certificate, error) {
			certs, _ := files.Current()
			return certs[0], nil
		}
	}
	return nats.ClientTLSConfig(certificate, func() (*x509.CertPool, error) {
		_, roots := files.Current()
		return roots, nil
	})(o)
}

func (l Login) credentials() (o nats.Options, err error) {
	text, err := textfile.Read(l.Credentials)
	if err == nil {
		err = nats.UserCredentialBytes(text)(&o)
	}
	return o, err
}

func (l Login) userJWT() (string, error) {
	o, err := l.credentials()
	if err != nil {
		return "", err
	}
	return o.UserJWT()
}

func (l Login) sign(nonce []byte) ([]byte, error) {
	o, err := l.credentials()
	if err != nil {
		return nil, err
	}
	return o.SignatureCB(nonce)
}
