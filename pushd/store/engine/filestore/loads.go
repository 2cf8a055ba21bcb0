package filestore

import "github.com/nats-io/nats-server/v2/server"

// LoadedBlocks returns the paths of the blocks that the server has read from the disk since the last call.
func LoadedBlocks(s *server.Server) (paths []string, err error) {
	if err := checkVersion(server.VERSION); err != nil {
		return nil, err
	}
	defer recoverTo(&err)
	for _, store := range fileStores(s) {
		_, blocks := blocksOf(store)
		for _, block := range blocks {
			withLock(mutexOf(block), func() {
				if loads := field(block, "cloads"); !loads.IsZero() { // only the server's own tests read this counter
					loads.SetZero()
					paths = append(paths, field(block, "mfn").String())
				}
			})
		}
	}
	return paths, nil
}
