package backend

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"
)

func FuzzParseKey(f *testing.F) {
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384()} {
		key, _ := ecdsa.GenerateKey(curve, rand.Reader)
		der, _ := x509.MarshalPKCS8PrivateKey(key)
		f.Add(der)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, text := range [][]byte{data, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: data})} {
			_, parseErr := parseKey(text)
			_, signErr := signES256(text, []byte("{}"))
			if (parseErr == nil) != (signErr == nil) {
				t.Errorf("parsing returns %v, but signing returns %v", parseErr, signErr)
			}
		}
	})
}
