package auth

import (
	"sync/atomic"
	"time"
)

// iatSettles is how long no token may have lacked iat until a token with the claim shows that all issuers add it.
const iatSettles = time.Hour

// withoutIAT counts the accepted tokens that lack the claim iat.
type withoutIAT struct {
	count atomic.Uint64
	last  atomic.Int64 // ns since 1970
}

// note records an accepted token. issued is Credential.Issued.
func (w *withoutIAT) note(issued int64, now time.Time) {
	switch count := w.count.Load(); {
	case issued == 0:
		w.last.Store(now.UnixNano())
		w.count.Add(1)
	case count > 0 && now.Sub(time.Unix(0, w.last.Load())) >= iatSettles:
		w.count.CompareAndSwap(count, 0)
	}
}

// WithoutIAT returns the number of accepted tokens that lacked the claim iat. It returns to 0 once the issuers add it.
func (v *JWT) WithoutIAT() uint64 { return v.withoutIAT.count.Load() }
