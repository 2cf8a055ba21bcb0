package app

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// nodeCache returns the file with the addresses of the nodes that these keepers listed last, or ""
// if the user has no cache folder. The file lets pushctl status work while the keepers are down.
func (e *Env) nodeCache(keepers []string) string {
	dir := e.Getenv("XDG_CACHE_HOME")
	if home := e.Getenv("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".cache")
	}
	if dir == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(keepers)), ",")))
	return filepath.Join(dir, "pushctl", "nodes-"+hex.EncodeToString(sum[:8])+".json")
}

// rememberNodes ignores errors: the cache is a fallback, and an unreadable one counts as none.
func (e *Env) rememberNodes(keepers []string, nodes []keeperapi.NodeInfo) {
	addresses := map[string]string{}
	for i := range nodes {
		addresses[nodes[i].ID] = nodes[i].Address
	}
	text, err := json.Marshal(addresses)
	if file := e.nodeCache(keepers); file != "" && err == nil && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = os.WriteFile(file, text, 0o600)
	}
}

// recallNodes returns the remembered nodes, or nil, and when they were listed.
func (e *Env) recallNodes(keepers []string) (nodes []keeperapi.NodeInfo, listed time.Time) {
	f, err := os.Open(e.nodeCache(keepers))
	if err != nil {
		return nil, listed
	}
	defer f.Close()
	var addresses map[string]string
	info, err := f.Stat()
	if err != nil || json.NewDecoder(f).Decode(&addresses) != nil {
		return nil, listed
	}
	for id, address := range addresses {
		nodes = append(nodes, keeperapi.NodeInfo{Node: keeperapi.Node{ID: id, Address: address}})
	}
	return nodes, info.ModTime()
}
