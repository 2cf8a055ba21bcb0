package drive

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

func TestTokensCostWhatProductionsDo(t *testing.T) {
	var l logins
	l.observe(teewire.Work{Seconds: 1, Tokens: 1000, Signatures: 1000})
	l.observe(teewire.Work{Seconds: 2, Tokens: 1100, Signatures: 1025, TokenKey: "RSA-2048", TokenBytes: 900})
	signed := 0
	for range 100 {
		login := l.next([]string{"ann"}, []string{"g"}, false)
		if login.Key == "RSA-2048" {
			signed++
		}
		if n := len(Signer{Secret: []byte(teewire.OpenSecret)}.Sign(login)); n < 896 || n > 900 {
			t.Fatalf("the token has %d bytes, want 900", n)
		}
	}
	if signed != 25 {
		t.Errorf("%d of 100 tokens need a public key, want 25", signed)
	}
}
