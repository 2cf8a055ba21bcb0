package config

import (
	"net"
	"path/filepath"
	"time"
)

// PlaceAdminSocket moves the default admin socket into an explicit state directory if another node has the default
// path. The first node keeps that path, because pushctl looks there. The successor in an upgrade uses the same path
// as its predecessor.
func (c *Config) PlaceAdminSocket(successor bool) {
	if c.Sources["admin_socket"] != "" || c.Sources["state_dir"] == "" {
		return
	}
	own := filepath.Join(c.StateDir, "admin.sock")
	if listens(own) || !successor && listens(c.AdminSocket) {
		c.AdminSocket = own
	}
}

func listens(path string) bool {
	conn, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		_ = conn.Close() // nothing was written
	}
	return err == nil
}
