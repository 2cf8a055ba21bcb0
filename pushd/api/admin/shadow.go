package admin

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

func (a *API) teeSecret(*http.Request, url.Values) (any, error) {
	if a.c.TeeSecretFile == "" {
		return nil, refuse(http.StatusNotFound, "not_found", "%s was not set up with pushctl invite --shadow, so it has no secret for mirrored clients; pass --secret-file to pushctl tee", a.nodeName())
	}
	secret, err := textfile.ReadRaw(a.c.TeeSecretFile)
	if err != nil {
		return nil, fmt.Errorf("read the secret for mirrored clients: %w", err)
	}
	return pushdapi.TeeSecret{Secret: string(secret)}, nil
}

func (a *API) resources(*http.Request, url.Values) (any, error) {
	if a.c.Resources == nil {
		return nil, refuse(http.StatusNotFound, "not_found", "%s does not report its resources; use another node", a.nodeName())
	}
	return a.c.Resources(), nil
}
