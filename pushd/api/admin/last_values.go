package admin

import (
	"errors"
	"io"
	"net/http"

	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
)

// exportLastValues sends the stored last values for a backup.
func (a *API) exportLastValues(w http.ResponseWriter, r *http.Request) (err error) {
	out := newStream(w, r, "text/plain; charset=utf-8", transferPatience)
	if a.c.LastValues != nil {
		_, err = out.Write(a.c.LastValues.Export())
	}
	return a.endStream(out, r, err)
}

// importLastValues adds the last values of a backup to those of this node.
func (a *API) importLastValues(w http.ResponseWriter, r *http.Request) error {
	text, err := io.ReadAll(upload{http.MaxBytesReader(w, r.Body, revocationsMax), http.NewResponseController(w)})
	if err != nil || a.c.LastValues == nil {
		return refuse(http.StatusBadRequest, "bad_backup", "cannot read the last values, which may have %d MiB; nothing was changed", revocationsMax>>20)
	}
	err = a.c.LastValues.Import(text)
	if errors.Is(err, retained.ErrBadExport) {
		return refuse(http.StatusBadRequest, "bad_backup", "%s; nothing was changed", err)
	}
	return reply(w, struct{}{}, err)
}
