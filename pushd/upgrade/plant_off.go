//go:build !plant

package upgrade

// passes marks a step of an upgrade at which a build for tests can die.
func passes(string) {}
