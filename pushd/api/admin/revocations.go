package admin

import (
	"errors"
	"io"
	"net/http"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// exportRevocations sends the node's record for a backup.
func (a *API) exportRevocations(w http.ResponseWriter, r *http.Request) error {
	out := newStream(w, r, "text/plain; charset=utf-8", transferPatience)
	return a.endStream(out, r, a.c.Revocations.Export(out))
}

// revocationsMax limits the body of an import, in bytes. A backup holds no more.
const revocationsMax = 512 << 20

// importRevocations adds the entries of a backup to the node's record. The other nodes copy them.
func (a *API) importRevocations(w http.ResponseWriter, r *http.Request) error {
	text, err := io.ReadAll(upload{http.MaxBytesReader(w, r.Body, revocationsMax), http.NewResponseController(w)})
	if err != nil {
		return refuse(http.StatusBadRequest, "bad_backup", "cannot read the revocations, which may have %d MiB: %s; nothing was changed", revocationsMax>>20, err)
	}
	err = a.c.Revocations.Import(text)
	if errors.Is(err, revocation.ErrBadExport) {
		return refuse(http.StatusBadRequest, "bad_backup", "%s; nothing was changed", err)
	}
	return reply(w, struct{}{}, err)
}
