package engine

// Scrub verifies the store at once.
func (e *Engine) Scrub() {
	dir, _ := e.cfg.Store.dirOf()
	e.noteDamage(findDamage(dir, func() bool { return true }))
}

// FirstDamage is firstDamage.
var FirstDamage = firstDamage

// Reopen closes the streams and opens them again.
func (e *Engine) Reopen() error { return e.reopen(func() {}) }
