package fidelity

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

func TestCompare(t *testing.T) {
	type work = teewire.Work
	f := func(copies int, edit func(production, shadow *work), want string) {
		t.Helper()
		span := Span{work{Seconds: 1}, work{Seconds: 31, CPUSeconds: 6, Machine: "a", ReferenceSeconds: 1, Connections: 9000,
			Delivered: 36_000, Requests: 30_000, Handshakes: 1200, Tokens: 40, Stored: 900, Replicas: 1, CertificateKey: "RSA-2048"}}
		in := Input{Production: span, Shadow: span, Share: 0.1, Copies: copies}
		edit(&in.Production.To, &in.Shadow.To)
		got := Compare(in).Warnings()
		if len(got) != min(len(want), 1) || want != "" && (!strings.Contains(got[0], want) || strings.Contains(got[0], ";")) {
			t.Errorf("got %q, want only %q", got, want)
		}
	}
	f(10, func(_, _ *work) {}, "")
	f(10, func(_, s *work) { s.Tokens = 10 }, "") // too few to tell
	f(10, func(p, _ *work) { p.CPUSeconds = 8 }, "worse: the shadow used 25 % less CPU time")
	f(10, func(_, s *work) { s.CPUSeconds = 9 }, "better: the shadow used 50 % more CPU time")
	f(10, func(_, s *work) { s.Machine, s.ReferenceSeconds, s.CPUSeconds = "b", 2, 12 }, "better: the shadow's cores are about 50 % slower")
	f(10, func(_, s *work) { s.ReferenceSeconds = 2 }, "") // the same machine
	f(10, func(_, s *work) { s.Requests = 3000 }, "worse: the shadow had 90 % fewer publish requests")
	f(10, func(p, _ *work) { p.LinkMessages = 20_000 }, "worse: links to other nodes")
	f(10, func(p, _ *work) { p.Replicas = 3 }, "worse: the replication")
	f(10, func(_, s *work) { s.CertificateKey = "P-256" }, "worse: the key of the shadow's certificate")
	f(10, func(_, s *work) { s.CertificateKey = "" }, "--listen-tls")
	f(10, func(p, _ *work) { *p = work{} }, "worse: the traffic is from a release before")
	f(10, func(_, s *work) { s.Seconds = 1 }, "too short")
	f(1, func(_, s *work) { s.Connections, s.Delivered, s.CPUSeconds = 900, 3600, 1 }, "")
	f(1, func(_, s *work) { s.Delivered = 1800 }, "50 % fewer messages")
}
