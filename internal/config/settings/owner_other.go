//go:build !linux

package settings

// AsOwner has nothing to do, because the services run only on Linux.
func AsOwner(string, string, World) (exit int, did bool) { return 0, false }
