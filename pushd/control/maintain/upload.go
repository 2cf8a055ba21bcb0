package maintain

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// A backup holds the messages, and acknowledgements and follows of up to 3/8 of their limit. uploadSlack is for jobs.
const (
	uploadFactor = 2
	uploadSlack  = 64 << 20
)

// diskReserve stays free during an upload, because a replica may share the disk.
const diskReserve = 64 << 20

// uploadMax returns the size of the largest backup that the shards of a store could hold.
func uploadMax(targets []target) int64 {
	var limit int64
	for _, t := range targets {
		limit = max(limit, t.Client.Knobs.Bytes.Get())
		if state := t.Log.State(); state != nil {
			limit = max(limit, state.BytesMax)
		}
	}
	return uploadFactor*limit*int64(targets[0].layout.Len()) + uploadSlack
}

// upload writes a backup to a temporary file, within a limit and the free space of its disk.
type upload struct {
	file    *os.File
	limit   int64
	written int64
	refusal error // why it has stopped; the caller's reader may hide the error of Write
}

func (u *upload) Write(b []byte) (int, error) {
	var disk unix.Statfs_t
	u.written += int64(len(b))
	switch {
	case u.written > u.limit:
		u.refusal = fmt.Errorf("the backup is larger than %d MiB, so the store cannot hold it: raise inbox.bytes_max", u.limit>>20)
	case unix.Fstatfs(int(u.file.Fd()), &disk) == nil && int64(disk.Bavail)*int64(disk.Bsize) < diskReserve+int64(len(b)):
		u.refusal = errors.New("the node's state directory has no space for a temporary copy of the backup: free disk space, or restore through another node")
	default:
		return u.file.Write(b)
	}
	return 0, u.refusal
}
