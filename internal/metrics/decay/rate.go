package decay

// Rate is one rate of a loop or node, per second over 1, 10 and 100 s, in
// float64: it may count a million events a second. The zero value counts
// nothing. 32 bytes, no pointers, one owner.
type Rate struct {
	S  [3]float64
	At uint32 // ms of the node's clock; wraps
}

// Add counts n events at now.
func (r *Rate) Add(now uint32, n uint64) {
	if dt := gap(now, r.At); dt != 0 {
		e := factors(dt)
		for i := range r.S {
			r.S[i] *= e[i]
			if r.S[i] < tiny {
				r.S[i] = 0
			}
		}
		r.At = now
	}
	for i, tau := range taus {
		r.S[i] += float64(n) / tau
	}
}

// Spread counts n events that came one by one since the last call, as a counter
// tells that is looked at now and then. Taken for a burst of this instant they
// would show as up to 58 % more over 1 s if it is looked at once a second.
func (r *Rate) Spread(now uint32, n uint64) {
	dt := gap(now, r.At)
	if dt == 0 || r.At == 0 {
		r.Add(now, n)
		return
	}
	r.Add(now, 0)
	e, perSecond := factors(dt), float64(n)*1000/float64(dt)
	for i := range r.S {
		r.S[i] += perSecond * (1 - e[i])
	}
}

// Read returns the rates as of now. Rates of several owners read as of one
// instant add up.
func (r *Rate) Read(now uint32) (s [3]float64) {
	e := factors(gap(now, r.At))
	for i := range s {
		s[i] = r.S[i] * e[i]
	}
	return s
}
