package httpconn

import (
	"errors"
	"io"
	"net"

	"github.com/pushfleet/pushfleet/internal/system/rawsys"
	"github.com/pushfleet/pushfleet/pushd/meter/stall"
)

// ErrStale is the error of a read whose input is dropped; see Sides.
var ErrStale = errors.New("the input has waited too long while the node was stalled; send it again")

// Sides is rawsys.Sides for a connection of a back end. Its reader fails instead of returning stale input.
func Sides(c net.Conn) (io.Reader, io.Writer) { return rawsys.SidesWith(c, recvFresh) }

func recvFresh(b *rawsys.Budget, fd int, p []byte) (int, error) {
	if stall.Stale(fd) {
		return 0, ErrStale
	}
	return b.Recv(fd, p)
}
